# shellcheck shell=bash
# Installs the Python libraries that the suite nodes needs, and lets python3 find them. Scripts read this file with `source`.

# The Python client, and so examples/till.py, needs httpx. The decoder in docs/reference/stores.md needs the last two.
for library in httpx msgpack redis; do
    if ! python3 -c "import $library" 2> /dev/null; then
        # The python3 in PATH may not be Debian's.
        export PYTHONPATH=/usr/lib/python3/dist-packages
        [ -d "$PYTHONPATH/$library" ] || tests/scripts/need "python3-$library" "python3-$library"
    fi
done
