# A bank of three nodes with TLS, one in each zone. No real cluster has run these files yet.
#
# Push the image of ../Containerfile to your registry, and name it under `images`. Then, from the project's root:
#
#   paxbank certs new keys --client admin paxbank-{0,1,2}=paxbank.paxbank.svc,localhost
#   kubectl apply --kustomize docs/deploy/kubernetes
#   kubectl create secret generic paxbank --namespace paxbank --from-file=keys/{access.toml,paxbank-{0,1,2}.pem}
#
# The pods wait for that secret, and take up a changed one without a restart. Keep keys/authority.pem out of the cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: paxbank
resources:
  - namespace.yaml
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
configMapGenerator:
  - name: paxbank
    files: [node.toml, genesis.toml]
images:
  - name: paxbank
    newName: registry.example.com/paxbank
    newTag: latest
