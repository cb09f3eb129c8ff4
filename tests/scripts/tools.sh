# shellcheck shell=bash
# Installs the programs that the suites start, where they are missing. Scripts read this file with `source`.

tests/scripts/need patch patch
# For a node that is out of files.
tests/scripts/need prlimit util-linux
# Debian starts a service on port 6379 along with it. No test uses that one: each starts a server of its own, elsewhere.
tests/scripts/need redis-server redis-server
# For the tests of replicas.
NEWER_REDIS=$(tests/scripts/newer-redis) && export NEWER_REDIS
# Makes the certificates of the tests of TLS.
tests/scripts/need openssl openssl
# Asks over HTTP, as programs in other languages do.
tests/scripts/need curl curl
# Reads JSON in commands of the manual, and cargo's list of test programs.
tests/scripts/need jq jq
# Compares the manual with the help and the OpenAPI document, and runs the recipe of a till.
tests/scripts/need python3 python3
source tests/scripts/python-libraries.sh
# For the recipes of the feed. Debian keeps initdb out of PATH, and starts a service on port 5432, which no test uses.
compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null || tests/scripts/need initdb postgresql
tests/scripts/need kcat kcat
# Check the journals that `paxbank journal` writes.
tests/scripts/need hledger hledger
tests/scripts/need ssh-keygen openssh-client
tests/scripts/need bean-check beancount
# Beancount 2 includes bean-query. Distributions with Beancount 3 have a separate package for it.
if ! command -v bean-query > /dev/null; then
    package=$(apt-cache search --names-only 'beanquery$' 2> /dev/null | sort | sed -n '1s/ .*//p') || true
    tests/scripts/need bean-query "${package:-beancount}"
fi
# Sets the clocks of nodes wrong.
tests/scripts/need faketime faketime
# For networks that lose packets, and shops behind routers. Only root can make these, so others skip the tests.
if [ "$(id -u)" -eq 0 ]; then
    tests/scripts/need ip iproute2
    tests/scripts/need nft nftables
    tests/scripts/need iptables iptables
fi
