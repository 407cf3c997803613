#!/usr/bin/env bash
# A listing goes on through another descriptor.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

mkdir other; dfs mount other
python3 - <<'END'
import ctypes, os, struct
def part(path, offset):
    fd, buffer, at, found = os.open(path, os.O_RDONLY), ctypes.create_string_buffer(400), 0, []
    os.lseek(fd, offset, 0)
    end = ctypes.CDLL(None).getdents64(fd, buffer, 400); os.close(fd)
    while at < end:
        offset, size = struct.unpack_from("qH", buffer, at + 8)
        found.append((buffer.raw[at + 19:at + size].split(b"\0")[0].decode(), offset)); at += size
    return found
for name, meanwhile in [("held", lambda: None), ("recalled", lambda: os.listdir("other/recalled"))]:
    path, names = f"{os.environ['M']}/{name}", [f"f{number}" for number in range(70)]
    os.mkdir(path)
    for it in names: open(f"{path}/{it}", "w").close()
    seen = part(path, 0)
    os.remove(f"{path}/{seen[-1][0]}"); meanwhile()
    while len(seen) < 200 and (more := part(path, seen[-1][1])): seen += more
    assert sorted(it for it, _ in seen) == sorted([".", "..", *names]), seen
END
