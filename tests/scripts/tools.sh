# shellcheck shell=bash
# Installs the programs that the suites start, where they are missing. Scripts read this file with `source`.

# Prints each program with its Debian package. Each call of apt-get takes seconds, so they are installed together.
list_tools() {
    cat << 'END'
patch patch
# For a node that is out of files.
prlimit util-linux
# Debian starts a service on port 6379 along with it. No test uses that one: each starts a server of its own, elsewhere.
redis-server redis-server
# Makes the certificates of the tests of TLS.
openssl openssl
# Asks over HTTP, as programs in other languages do.
curl curl
# Reads JSON in commands of the manual, and cargo's list of test programs.
jq jq
# Compares the manual with the help and the OpenAPI document, and runs the recipe of a till.
python3 python3
kcat kcat
# Check the journals that `paxbank journal` writes.
hledger hledger
bean-check beancount
ssh-keygen openssh-client
# Sets the clocks of nodes wrong.
faketime faketime
END
    # For the recipes of the feed. Debian keeps initdb out of PATH, and starts a service on port 5432, which no test uses.
    compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null || echo initdb postgresql

    # For networks that lose packets, and shops behind routers. Only root can make these, so others skip the tests.
    [ "$(id -u)" -ne 0 ] || printf '%s\n' 'ip iproute2' 'nft nftables' 'iptables iptables'

    # The Python client, and so examples/till.py, needs httpx. The decoder in docs/reference/stores.md needs the last two.
    local library
    for library in httpx msgpack redis; do
        [ -d "$debian_libraries/$library" ] || python3 -c "import $library" 2> /dev/null ||
            echo "python3-$library python3-$library"
    done
}

debian_libraries=/usr/lib/python3/dist-packages
list_tools | tests/scripts/need
# The python3 in PATH may not be Debian's.
python3 -c 'import httpx, msgpack, redis' 2> /dev/null || export PYTHONPATH=$debian_libraries

# Beancount 2 includes bean-query. Distributions with Beancount 3 have a separate package for it.
if ! command -v bean-query > /dev/null; then
    package=$(apt-cache search --names-only 'beanquery$' 2> /dev/null | sort | sed -n '1s/ .*//p') || true
    tests/scripts/need bean-query "${package:-beancount}"
fi

# For the tests of replicas.
NEWER_REDIS=$(tests/scripts/newer-redis) && export NEWER_REDIS
