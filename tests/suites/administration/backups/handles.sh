#!/usr/bin/env bash
# The NFS handle of another cluster is stale.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

# Prints a file's handle, or what the handle of the third argument opens.
handle() { python3 - "$@" <<'END'
import ctypes, errno, os, struct, sys
libc, handle = ctypes.CDLL(None, use_errno=True), ctypes.create_string_buffer(struct.pack("I", 128), 136)
if len(sys.argv) == 2:
    assert libc.name_to_handle_at(-100, sys.argv[1].encode(), handle, ctypes.byref(ctypes.c_int()), 0) == 0
    print(handle.raw.hex())
else:
    file = libc.open_by_handle_at(os.open(sys.argv[1], os.O_RDONLY), bytes.fromhex(sys.argv[2]), os.O_RDONLY)
    print(os.read(file, 9).decode() if file >= 0 else errno.errorcode[ctypes.get_errno()])
END
}
echo ours > "$M/f"; echo theirs > "$OTHER/f"; is "$(stat -c %i "$M/f")" "$(stat -c %i "$OTHER/f")"
kept=$(handle "$M/f"); dfs umount "$M"; dfs mount "$M"; is "$(handle "$M" "$kept")" ours; is "$(handle "$OTHER" "$kept")" ESTALE
