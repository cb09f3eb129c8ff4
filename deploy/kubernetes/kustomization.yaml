# Three nodes with TLS, each on its own machine, and a backup. These files are untested on a real Kubernetes cluster.
#
# Push the image of ../Containerfile to your registry, and name it under `images`. Then, from the project's root:
#
#   paxbank certs new keys --client admin --client backup paxbank-{0,1,2}=paxbank.paxbank.svc,localhost
#   kubectl apply --kustomize deploy/kubernetes
#   kubectl create secret generic paxbank --namespace paxbank --from-file=keys/{access.toml,paxbank-{0,1,2}.pem}
#   kubectl create secret generic paxbank-backup --namespace paxbank --from-file=keys/backup.pem
#
# The pods wait for these secrets. Keep keys/authority.pem out of the cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: paxbank
resources:
  - namespace.yaml
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  - backup.yaml
configMapGenerator:
  - name: paxbank
    files: [node.toml, genesis.toml]
images:
  - name: paxbank
    newName: registry.example.com/paxbank
    # Pin a version. With a tag such as latest, any restart could upgrade a node.
    newTag: 0.20.0
