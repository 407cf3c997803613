# shellcheck shell=bash
# `survives CODE` wants the finding in the first answer of the next metadata leader too.
# shellcheck disable=SC2034 # `soon` reads it.
PATIENCE=90
leader() { dfs status -o json | jq -er .meta.leader; }
survives() { local old; raised "$1"; sleep 5; old=$(leader); stop "$old"; soon leader; says "$1" dfs health; start "$old"; }
restart() { stop "$@"; start "$@"; }
inject() { strace -fqq -o /dev/null -p "$(pid "$1")" -e trace=fdatasync,fsync -e "inject=fdatasync,fsync:$2" & }
write() { head -c "${2:-200000}" /dev/urandom > "$M/$1"; sync "$M/$1"; }
load() { while :; do dd if=/dev/zero of="$M/load" bs=4k count=1 conv=fsync,notrunc status=none || true; done & }
rot() {
    python3 - "$D/nodes/$1/data/chunks/segment-"* <<'END'
import sys
for path in sys.argv[1:]:
    with open(path, 'r+b') as file:
        data = file.read()
        for at in range(4096, len(data), 64):
            if data[at:at + 4] == b'dfsR' and b'dfsR' not in data[at + 4:at + 9000] and any(data[at + 8000:at + 9000]):
                file.seek(at + 6000); file.write(bytes([data[at + 6000] ^ 16]))
END
}
