# Stands in for the machines of docs/operations/deployment.md: one directory, $ROOT, is the file system of all of them, and a service is a process
# until this script ends. The test has put $ROOT before each path, and made the addresses those of this machine.
set -euo pipefail
mkdir -p "$ROOT/home" "$ROOT/etc/systemd/system" "$ROOT/etc/prometheus" "$ROOT/var/lib/paxbank"
cp "$SOURCE/deploy/paxbank@.service" "$ROOT/etc/systemd/system"
sed -i "s|/usr/local|$ROOT/usr/local|; s|/etc/paxbank|$ROOT/etc/paxbank|; s|/var/lib|$ROOT/var/lib|" "$ROOT/etc/systemd/system/paxbank@.service"
services=()
trap 'kill "${services[@]}"; wait' EXIT

useradd() { :; }
chown() { :; }
apt-get() { :; }
tar() { test -x "$ROOT/usr/local/bin/paxbank"; }
ssh() { (cd "$ROOT/home" && true) && eval "$2"; }
scp() {
    local to=${*: -1}
    to=${to#*:}
    # The machines share their files, so a second copy would empty a file while another node reads it.
    cp --update "${@:1:$#-1}" "${to:-$ROOT/home}"
}
systemctl() {
    [ "$1" = enable ] || return 0
    local unit=${*: -1} file
    file=$ROOT/etc/systemd/system/${unit/@*/@}.service
    (
        cd "$ROOT/var/lib/paxbank"
        export $(sed -n 's/^Environment=//p' "$file")
        # NOTIFY_SOCKET is systemd's; a node does without.
        exec $(sed -n 's/^ExecStart=//p' "$file" | sed "s/%i/${unit#*@}/")
    ) > "$ROOT/$unit.log" 2>&1 &
    services+=("$!")
}
