//! The types of dfs-common that describe names and attributes.

use super::*;

implements!(LeaseKind: Clone + Copy + Debug + Eq + Ord);

fn read_lease_kind(value: LeaseKind) {
    match value {
        LeaseKind::Cache | LeaseKind::Write | LeaseKind::Hold | LeaseKind::Program => {}
        _ => {}
    }
}

implements!(AccessAnswer: Clone + Debug + Eq);

fn read_access_answer(value: AccessAnswer) {
    let _list: Option<(InodeId, AccessList)> = value.list;
    let _user: Option<AccessExplained> = value.user;
}

implements!(AccessExplained: Clone + Debug + Eq);

fn read_access_explained(value: AccessExplained) {
    let _granted: Permissions = value.granted;
    let _reason: Reason = value.reason;
    let _posix: Rights = value.posix;
    let _rights: Rights = value.rights;
    let _barrier: Option<InodeId> = value.barrier;
    let _disabled: bool = value.disabled;
}

implements!(WrappedKey: Clone + Debug + Eq + Default);

fn read_wrapped_key(value: WrappedKey) {
    let _kek_version: u32 = value.kek_version;
    let _bytes: Vec<u8> = value.bytes;
}

fn use_wrapped_key(wrapped_key: &WrappedKey) {
    let _: KekVersion = wrapped_key.version();
}

implements!(FileKind: Clone + Copy + Debug + Eq + Hash);

fn read_file_kind(value: FileKind) {
    match value {
        FileKind::Regular
        | FileKind::Directory
        | FileKind::Symlink
        | FileKind::Fifo
        | FileKind::Socket
        | FileKind::BlockDevice
        | FileKind::CharDevice => {}
        _ => {}
    }
}

implements!(Attributes: Clone + Debug + Eq);

fn read_attributes(value: Attributes) {
    let _inode: InodeId = value.inode;
    let _kind: FileKind = value.kind;
    let _mode: u32 = value.mode;
    let _nlink: u32 = value.nlink;
    let _uid: u32 = value.uid;
    let _gid: u32 = value.gid;
    let _rdev: u32 = value.rdev;
    let _length_bytes: u64 = value.length_bytes;
    let _atime: Timestamp = value.atime;
    let _mtime: Timestamp = value.mtime;
    let _ctime: Timestamp = value.ctime;
    let _crtime: Timestamp = value.crtime;
    let _change: u64 = value.change;
    let _file: Option<FileAttributes> = value.file;
    let _policy: Policy = value.policy;
    let _has_xattrs: bool = value.has_xattrs;
    let _volume: VolumeId = value.volume;
    let _rights: Option<Rights> = value.rights;
}

implements!(FileAttributes: Clone + Debug + Eq);

fn read_file_attributes(value: FileAttributes) {
    let _data: DataId = value.data;
    let _layout: Layout = value.layout;
    let _key: WrappedKey = value.key;
    let _versions: VersionVector = value.versions;
    let _cut: CutEpoch = value.cut;
    let _cuts: LastCuts = value.cuts;
    let _sparse: bool = value.sparse;
}

implements!(Caller: Clone + Copy + Debug + Eq + Hash);

fn read_caller(value: Caller) {
    let _uid: u32 = value.uid;
    let _gid: u32 = value.gid;
}

fn make_caller(uid: u32, gid: u32) -> Caller {
    Caller { uid, gid }
}

implements!(NewMode: Clone + Copy + Debug + Eq + From<u32>);

fn read_new_mode(value: NewMode) {
    let _mode: u32 = value.mode;
    let _umask: u32 = value.umask;
}

fn make_new_mode(mode: u32, umask: u32) -> NewMode {
    NewMode { mode, umask }
}

fn use_new_mode(new_mode: &NewMode) {
    let _: u32 = new_mode.masked();
}

implements!(SetTime: Clone + Copy + Debug + Eq);

fn read_set_time(value: SetTime) {
    match value {
        SetTime::Now => {}
        SetTime::To(inner) => {
            let _: Timestamp = inner;
        }
        _ => {}
    }
}

implements!(SetAttributes: Clone + Copy + Debug + Eq + Default);

fn read_set_attributes(value: SetAttributes) {
    let _mode: Option<u32> = value.mode;
    let _uid: Option<u32> = value.uid;
    let _gid: Option<u32> = value.gid;
    let _atime: Option<SetTime> = value.atime;
    let _mtime: Option<SetTime> = value.mtime;
    let _ctime: Option<Timestamp> = value.ctime;
}

implements!(RenameMode: Clone + Copy + Debug + Eq);

fn read_rename_mode(value: RenameMode) {
    match value {
        RenameMode::Replace
        | RenameMode::NoReplace
        | RenameMode::Exchange
        | RenameMode::Whiteout
        | RenameMode::WhiteoutNoReplace => {}
        _ => {}
    }
}

fn use_rename_mode(rename_mode: &RenameMode) {
    let _: bool = rename_mode.replaces();
    let _: bool = rename_mode.leaves_whiteout();
}

implements!(XattrMode: Clone + Copy + Debug + Eq);

fn read_xattr_mode(value: XattrMode) {
    match value {
        XattrMode::Either | XattrMode::Create | XattrMode::Replace => {}
        _ => {}
    }
}

implements!(NamespaceRead: Clone + Debug + Eq);

fn read_namespace_read(value: NamespaceRead) {
    match value {
        NamespaceRead::Lookup { parent, name } => {
            let _: InodeId = parent;
            let _: ValidName = name;
        }
        NamespaceRead::GetAttributes { inode } => {
            let _: InodeId = inode;
        }
        NamespaceRead::ReadLink { inode } => {
            let _: InodeId = inode;
        }
        NamespaceRead::ReadDirectory { inode, cookie, limit } => {
            let _: InodeId = inode;
            let _: u64 = cookie;
            let _: u32 = limit;
        }
        NamespaceRead::ReadNames { inode, cookie, limit } => {
            let _: InodeId = inode;
            let _: u64 = cookie;
            let _: u32 = limit;
        }
        NamespaceRead::ReadEntries { inode, names } => {
            let _: InodeId = inode;
            let _: Vec<ValidName> = names;
        }
        NamespaceRead::Parent { inode } => {
            let _: InodeId = inode;
        }
        NamespaceRead::GetXattr { inode, name } => {
            let _: InodeId = inode;
            let _: Vec<u8> = name;
        }
        NamespaceRead::ListXattr { inode } => {
            let _: InodeId = inode;
        }
        NamespaceRead::TestLock { inode, lock } => {
            let _: InodeId = inode;
            let _: FileLock = lock;
        }
        NamespaceRead::StatFs { inode } => {
            let _: InodeId = inode;
        }
        NamespaceRead::Locks { inode } => {
            let _: InodeId = inode;
        }
        NamespaceRead::Access { inode, user } => {
            let _: InodeId = inode;
            let _: Option<PrincipalName> = user;
        }
        _ => {}
    }
}

fn use_namespace_read(namespace_read: &NamespaceRead) {
    let _: InodeId = namespace_read.subject();
    let _: bool = namespace_read.is_long();
}

implements!(NamespaceAnswer: Clone + Debug + Eq);

fn read_namespace_answer(value: NamespaceAnswer) {
    match value {
        NamespaceAnswer::Attributes(inner) => {
            let _: Attributes = inner;
        }
        NamespaceAnswer::Link(inner) => {
            let _: Vec<u8> = inner;
        }
        NamespaceAnswer::Directory { entries, end } => {
            let _: Vec<DirectoryEntry> = entries;
            let _: bool = end;
        }
        NamespaceAnswer::Names { names, end } => {
            let _: Vec<ListedName> = names;
            let _: bool = end;
        }
        NamespaceAnswer::Parent(inner) => {
            let _: InodeId = inner;
        }
        NamespaceAnswer::Xattr(inner) => {
            let _: Vec<u8> = inner;
        }
        NamespaceAnswer::XattrNames(inner) => {
            let _: Vec<Vec<u8>> = inner;
        }
        NamespaceAnswer::Lock(inner) => {
            let _: Option<FileLock> = inner;
        }
        NamespaceAnswer::StatFs(inner) => {
            let _: StatFs = inner;
        }
        NamespaceAnswer::Locks(inner) => {
            let _: Vec<FileLock> = inner;
        }
        NamespaceAnswer::Access(inner) => {
            let _: AccessAnswer = inner;
        }
        _ => {}
    }
}

implements!(DirectoryEntry: Clone + Debug + Eq);

fn read_directory_entry(value: DirectoryEntry) {
    let _cookie: u64 = value.cookie;
    let _name: ValidName = value.name;
    let _attributes: Attributes = value.attributes;
}

implements!(ListedName: Clone + Debug + Eq + From<&'static DirectoryEntry>);

fn read_listed_name(value: ListedName) {
    let _cookie: u64 = value.cookie;
    let _name: ValidName = value.name;
    let _inode: InodeId = value.inode;
    let _kind: FileKind = value.kind;
}

implements!(StatFs: Clone + Copy + Debug + Eq + Default);

fn read_stat_fs(value: StatFs) {
    let _total_bytes: u64 = value.total_bytes;
    let _free_bytes: u64 = value.free_bytes;
    let _inodes: u64 = value.inodes;
    let _free_inodes: Option<u64> = value.free_inodes;
}

implements!(TrashEntry: Clone + Debug + Eq);

fn read_trash_entry(value: TrashEntry) {
    let _id: TrashId = value.id;
    let _directory: InodeId = value.directory;
    let _directory_path: Option<Vec<u8>> = value.directory_path;
    let _name: ValidName = value.name;
    let _kind: FileKind = value.kind;
    let _length_bytes: u64 = value.length_bytes;
    let _uid: u32 = value.uid;
    let _removed_at: Timestamp = value.removed_at;
    let _removed_by_uid: u32 = value.removed_by_uid;
}
