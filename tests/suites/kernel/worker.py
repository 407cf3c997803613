"""One process of a generated program. Reads calls from standard input, and prints their results.

Usage: worker.py UID
"""

import ctypes
import errno
import fcntl
import json
import mmap
import os
import struct
import sys
import time

from calls import MAPPED_BYTES, pattern

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]
libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
libc.msync.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
libc.pread.argtypes = libc.pwrite.argtypes = [ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_long]
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_long, ctypes.c_long]

MS_SYNC, PUNCH_HOLE_KEEP_SIZE, F_OFD_SETLK = 4, 3, 37
ACCESS = {
    "r": os.O_RDONLY,
    "w": os.O_WRONLY,
    "rw": os.O_RDWR,
    "a": os.O_WRONLY | os.O_APPEND,
    "ra": os.O_RDWR | os.O_APPEND,
}
HOW = {"": 0, "creat": os.O_CREAT, "excl": os.O_CREAT | os.O_EXCL, "trunc": os.O_TRUNC}


def checked(result):
    if result in (-1, ctypes.c_void_p(-1).value):
        raise OSError(ctypes.get_errno(), "")
    return result


def described(stat):
    return {"size": stat.st_size, "mode": stat.st_mode & 0o777, "uid": stat.st_uid, "links": stat.st_nlink}


class Process:
    """A method for each call. One that returns nothing has the result "ok"."""

    def __init__(self):
        self.files, self.mappings, self.listing = {}, {}, None
        self.scratch = os.memfd_create("scratch")
        self.pipe = os.pipe()

    def enter(self, directory):
        for slot in list(self.files):
            self.close(slot)
        if self.listing is not None:
            os.close(self.listing)
        self.listing = None
        os.chdir(directory)

    def open(self, slot, name, access, how, mode):
        self.files[slot] = os.open(name, ACCESS[access] | HOW[how], mode)

    def close(self, slot):
        if slot in self.mappings:
            self.munmap(slot)
        os.close(self.files.pop(slot))

    def read(self, slot, at, count):
        return {"data": os.pread(self.files[slot], count, at).hex()}

    def sendfile(self, slot, at, count):
        os.lseek(self.scratch, 0, os.SEEK_SET)
        sent = os.sendfile(self.scratch, self.files[slot], at, count)
        return {"data": os.pread(self.scratch, sent, 0).hex()}

    def splice(self, slot, at, count):
        data = b""
        while len(data) < count:
            offset = ctypes.c_long(at + len(data))
            wanted = ctypes.c_size_t(count - len(data))
            moved = checked(libc.splice(self.files[slot], ctypes.byref(offset), self.pipe[1], None, wanted, 0))
            if not moved:
                break
            data += os.read(self.pipe[0], moved)
        return {"data": data.hex()}

    def copy(self, slot, at, count, to_slot, to):
        return os.copy_file_range(self.files[slot], self.files[to_slot], count, at, to)

    def write(self, slot, at, count, value):
        return os.pwrite(self.files[slot], pattern(value, count), at)

    def append(self, slot, count, value):
        return os.write(self.files[slot], pattern(value, count))

    def write_at_end(self, slot, count, value):
        end = os.lseek(self.files[slot], 0, os.SEEK_END)
        os.write(self.files[slot], pattern(value, count))
        return end

    def seek_end(self, slot):
        return {"size": os.lseek(self.files[slot], 0, os.SEEK_END)}

    def seek_data(self, slot, at):
        return os.lseek(self.files[slot], at, os.SEEK_DATA)

    def fstat(self, slot):
        return described(os.fstat(self.files[slot]))

    def truncate(self, slot, to):
        os.ftruncate(self.files[slot], to)

    def allocate(self, slot, at, count):
        checked(libc.fallocate(self.files[slot], 0, at, count))

    def punch(self, slot, at, count):
        checked(libc.fallocate(self.files[slot], PUNCH_HOLE_KEEP_SIZE, at, count))

    def fsync(self, slot):
        os.fsync(self.files[slot])

    def mmap(self, slot):
        is_writable = fcntl.fcntl(self.files[slot], fcntl.F_GETFL) & os.O_RDWR
        protection = mmap.PROT_READ | (mmap.PROT_WRITE if is_writable else 0)
        self.mappings[slot] = checked(libc.mmap(None, MAPPED_BYTES, protection, mmap.MAP_SHARED, self.files[slot], 0))

    def munmap(self, slot):
        checked(libc.munmap(self.mappings.pop(slot), MAPPED_BYTES))

    # The kernel copies for loads and stores. It takes the same page faults, but fails with EFAULT
    # where this process would die of SIGBUS.
    def load(self, slot, at, count):
        checked(libc.pwrite(self.scratch, self.mappings[slot] + at, count, 0))
        return {"data": os.pread(self.scratch, count, 0).hex()}

    def store(self, slot, at, count, value):
        os.pwrite(self.scratch, pattern(value, count), 0)
        return checked(libc.pread(self.scratch, self.mappings[slot] + at, count, 0))

    def msync(self, slot):
        checked(libc.msync(self.mappings[slot], MAPPED_BYTES, MS_SYNC))

    def lock(self, slot, family, kind):
        if family == "flock":
            fcntl.flock(self.files[slot], {"shared": fcntl.LOCK_SH, "exclusive": fcntl.LOCK_EX}[kind] | fcntl.LOCK_NB)
        else:
            self.record_lock(slot, {"shared": fcntl.F_RDLCK, "exclusive": fcntl.F_WRLCK}[kind])

    def unlock(self, slot, family):
        if family == "flock":
            fcntl.flock(self.files[slot], fcntl.LOCK_UN)
        else:
            self.record_lock(slot, fcntl.F_UNLCK)

    def record_lock(self, slot, kind):
        fcntl.fcntl(self.files[slot], F_OFD_SETLK, struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))

    def stat(self, name):
        return described(os.stat(name))

    def list(self):
        return {"names": sorted(os.listdir("."))}

    def list_some(self):
        """Reads on in a listing that stays open, and looks at an entry as `ls -l` does."""
        if self.listing is None:
            self.listing = os.open(".", os.O_RDONLY)
        entries = ctypes.create_string_buffer(256)
        size = checked(libc.getdents64(self.listing, entries, ctypes.c_size_t(len(entries))))
        at, name = 0, None
        while at < size:
            name = entries.raw[at + 19 :].split(b"\0")[0]
            at += struct.unpack_from("H", entries, at + 16)[0]
        if name is None:
            os.lseek(self.listing, 0, os.SEEK_SET)
        else:
            os.path.lexists(name)

    def unlink(self, name):
        os.unlink(name)

    def rename(self, name, to):
        os.rename(name, to)

    def link(self, name, to):
        os.link(name, to)

    def chmod(self, name, mode):
        os.chmod(name, mode)

    def sync_all(self):
        directory = os.open(".", os.O_RDONLY)
        for file in [*self.files.values(), directory]:
            os.fsync(file)
        os.close(directory)


def main():
    uid = int(sys.argv[1])
    os.setgroups([])
    os.setgid(uid)
    os.setuid(uid)
    os.umask(0)
    process = Process()
    for line in sys.stdin:
        name, arguments, delay = json.loads(line)
        if delay:
            time.sleep(delay)
        try:
            result = getattr(process, name)(**arguments)
        except OSError as error:
            result = errno.errorcode[error.errno]
        print(json.dumps("ok" if result is None else result), flush=True)


main()
