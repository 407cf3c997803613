"""Clients with one interface: libnfs for NFS 4.0, smbprotocol for SMB 3, and a plain mount.

None of them caches, so every call shows what its server answers. A missing name raises
FileNotFoundError, and `try_lock` returns False only for a conflict.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import pwd
import uuid
from ctypes import POINTER, byref, c_char_p, c_int, c_uint32, c_uint64, c_void_p

import smbclient
from servers import PASSWORD, USER
from smbprotocol.exceptions import SMBOSError, SMBResponseException
from smbprotocol.open import LockFlags, SMB2LockElement

# Later versions of libnfs have another order of arguments.
libnfs = ctypes.CDLL("libnfs.so.13")
libnfs.nfs_init_context.restype = libnfs.nfs_parse_url_dir.restype = c_void_p
libnfs.nfs_get_error.restype = c_char_p
TIMEOUT_SECONDS = 60
STATUS_FILE_LOCK_CONFLICT, STATUS_LOCK_NOT_GRANTED = 0xC0000054, 0xC0000055


class NfsEntry(ctypes.Structure):
    _fields_ = [("next", c_void_p), ("name", c_char_p)]


class NfsLock(ctypes.Structure):
    _fields_ = [("type", c_int), ("whence", c_int), ("pid", c_uint32), ("start", c_uint64), ("length", c_uint64)]


libnfs.nfs_readdir.restype = POINTER(NfsEntry)


class NfsClient:
    def __init__(self, port):
        self.context = c_void_p(libnfs.nfs_init_context())
        user = pwd.getpwnam(USER)
        url = f"nfs://127.0.0.1/shared?version=4&nfsport={port}&uid={user.pw_uid}&gid={user.pw_gid}"
        libnfs.nfs_destroy_url(c_void_p(libnfs.nfs_parse_url_dir(self.context, url.encode())))
        libnfs.nfs4_set_client_name(self.context, uuid.uuid4().hex.encode())
        libnfs.nfs_set_timeout(self.context, TIMEOUT_SECONDS * 1000)
        self.call("mount", "127.0.0.1", "/shared")

    def call(self, name, *arguments):
        encoded = [argument.encode() if isinstance(argument, str) else argument for argument in arguments]
        result = getattr(libnfs, f"nfs_{name}")(self.context, *encoded)
        if result < 0:
            raise OSError(-result, f"{name}: {(libnfs.nfs_get_error(self.context) or b'').decode()}")
        return result

    @contextlib.contextmanager
    def open(self, path, create=False):
        handle = c_void_p()
        self.call("open2", f"/{path}", os.O_RDWR | (os.O_CREAT | os.O_EXCL if create else 0), 0o644, byref(handle))
        file = NfsFile(self, handle)
        yield file
        # libnfs does not count a lock request in the sequence of the open, so Ganesha would answer
        # NFS4ERR_BAD_SEQID. Such an open ends with its lease.
        if not file.has_asked_for_lock:
            self.call("close", handle)

    def size(self, path):
        fields = (c_uint64 * 17)()
        self.call("stat64", f"/{path}", fields)
        return fields[7]

    def list(self, path):
        directory, names = c_void_p(), []
        self.call("opendir", f"/{path}", byref(directory))
        while entry := libnfs.nfs_readdir(self.context, directory):
            names.append(entry.contents.name.decode())
        libnfs.nfs_closedir(self.context, directory)
        return sorted(names)

    def mkdir(self, path):
        self.call("mkdir", f"/{path}")

    def rename(self, old, new):
        self.call("rename", f"/{old}", f"/{new}")

    def remove(self, path):
        self.call("unlink", f"/{path}")

    def close(self):
        libnfs.nfs_destroy_context(self.context)


class NfsFile:
    def __init__(self, client, handle):
        self.client, self.handle, self.has_asked_for_lock = client, handle, False

    def read(self, offset, length):
        buffer = ctypes.create_string_buffer(length)
        count = self.client.call("pread", self.handle, c_uint64(offset), c_uint64(length), buffer)
        return buffer.raw[:count]

    def write(self, offset, data):
        assert self.client.call("pwrite", self.handle, c_uint64(offset), c_uint64(len(data)), data) == len(data)

    def flush(self):
        self.client.call("fsync", self.handle)

    def try_lock(self, start, length):
        try:
            self.set_lock(fcntl.F_WRLCK, start, length)
        except OSError as error:
            if "NFS4ERR_DENIED" not in str(error):
                raise
            return False
        return True

    def unlock(self, start, length):
        self.set_lock(fcntl.F_UNLCK, start, length)

    def set_lock(self, kind, start, length):
        self.has_asked_for_lock = True
        without_waiting = 0
        self.client.call("fcntl", self.handle, without_waiting, byref(NfsLock(kind, os.SEEK_SET, 0, start, length)))


class SmbClient:
    def __init__(self, port):
        self.connections = {}
        self.options = {"port": port, "connection_cache": self.connections, "username": USER, "password": PASSWORD}
        smbclient.register_session("127.0.0.1", auth_protocol="ntlm", **self.options)

    def call(self, function, *paths, **options):
        try:
            return function(*(f"//127.0.0.1/shared/{path}" for path in paths), **options, **self.options)
        except SMBOSError as error:
            raise OSError(error.errno, str(error)) from error

    @contextlib.contextmanager
    def open(self, path, create=False):
        mode = "x+b" if create else "r+b"
        with self.call(smbclient.open_file, path, mode=mode, buffering=0, share_access="rwd") as file:
            yield SmbFile(file)

    def size(self, path):
        return self.call(smbclient.stat, path).st_size

    def list(self, path):
        return sorted(self.call(smbclient.listdir, path))

    def mkdir(self, path):
        self.call(smbclient.mkdir, path)

    def rename(self, old, new):
        self.call(smbclient.replace, old, new)

    def remove(self, path):
        self.call(smbclient.remove, path)

    def close(self):
        smbclient.reset_connection_cache(connection_cache=self.connections)


class SmbFile:
    def __init__(self, file):
        self.handle = file.fd

    def read(self, offset, length):
        return self.handle.read(offset, length)

    def write(self, offset, data):
        assert self.handle.write(data, offset) == len(data)

    def flush(self):
        self.handle.flush()

    def try_lock(self, start, length):
        try:
            flags = LockFlags.SMB2_LOCKFLAG_EXCLUSIVE_LOCK | LockFlags.SMB2_LOCKFLAG_FAIL_IMMEDIATELY
            self.set_lock(flags, start, length)
        except SMBResponseException as error:
            if error.status not in (STATUS_FILE_LOCK_CONFLICT, STATUS_LOCK_NOT_GRANTED):
                raise
            return False
        return True

    def unlock(self, start, length):
        self.set_lock(LockFlags.SMB2_LOCKFLAG_UNLOCK, start, length)

    def set_lock(self, flags, start, length):
        lock = SMB2LockElement()
        lock["offset"], lock["length"], lock["flags"] = start, length, flags
        self.handle.lock([lock])


class MountClient:
    """Only locks, which is all that the checks ask of a plain mount."""

    def __init__(self, directory):
        self.directory = directory

    @contextlib.contextmanager
    def open(self, path):
        with open(self.directory / path, "r+b") as file:
            yield MountFile(file)

    def close(self):
        pass


class MountFile:
    def __init__(self, file):
        self.file = file

    def try_lock(self, start, length):
        try:
            fcntl.lockf(self.file, fcntl.LOCK_EX | fcntl.LOCK_NB, length, start)
        except OSError as error:
            if error.errno not in (errno.EAGAIN, errno.EACCES):
                raise
            return False
        return True

    def unlock(self, start, length):
        fcntl.lockf(self.file, fcntl.LOCK_UN, length, start)
