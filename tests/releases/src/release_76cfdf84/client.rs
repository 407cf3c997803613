//! The calls of `Client`.

use super::*;

async fn client_life(client: &Client, report: MountReport, deadline: tokio::time::Instant, options: ClientOptions) {
    let _: InodeId = client.root();
    let _: Option<MappedHost> = client.mapped_host();
    let _: Result<()> = client.report_work(report, deadline).await;
    let _: Result<ClusterStatus> = client.status().await;
    let _: Result<()> = client.close().await;
    let _: Result<Client> = Client::connect(options).await;
    let _: Box<dyn Fn(&mut Readings) + Send + Sync> = Box::new(client.readings());
}

async fn client_opening(
    client: &Client,
    inode: InodeId,
    mode: OpenMode,
    caller: Caller,
    file: &Attributes,
    parent: InodeId,
    name: &ValidName,
    new_mode: NewMode,
    if_exists: IfExists,
    handle: FileHandleId,
) {
    let _: Result<()> = client.check_not_running_here(inode).await;
    let _: Result<(Attributes, FileHandleId, bool)> = client.open(inode, mode).await;
    let _: Result<()> = client.report_open(caller, file).await;
    let _: Result<(Attributes, FileHandleId)> = client.create(caller, parent, name, new_mode, if_exists).await;
    let _: Result<(Attributes, FileHandleId)> = client.create_unnamed(caller, parent, new_mode).await;
    let _: Result<()> = client.release(handle);
}

async fn client_listings(client: &Client, inode: InodeId, cookie: u64, limit: u32, names: &[ListedName]) {
    let _: Result<(Vec<DirectoryEntry>, bool)> = client.read_directory(inode, cookie, limit).await;
    let _: Result<(Vec<ListedName>, bool)> = client.read_names(inode, cookie, limit).await;
    let _: Option<Vec<ListedName>> = client.own_names(inode);
    let _: Result<Vec<DirectoryEntry>> = client.read_again(inode, names).await;
}

async fn client_attributes(
    client: &Client,
    inode: InodeId,
    kernel: Arc<dyn KernelCache>,
    caller: Caller,
    set: SetAttributes,
    length: Option<u64>,
    handle: Option<FileHandleId>,
) {
    let _: Result<Attributes> = client.attributes(inode).await;
    let _: Option<Attributes> = client.known_attributes(inode);
    let _: bool = client.is_being_written(inode);
    let _: () = client.forgotten_by_kernel(inode).await;
    let _: () = client.connect_kernel(kernel);
    let _: Showing<'_> = client.showing();
    let _: Result<Attributes> = client.set_attributes(caller, inode, set, length, handle).await;
    let _: Result<StatFs> = client.stat_fs(inode).await;
}

async fn client_io(
    client: &Client,
    handle: FileHandleId,
    offset: u64,
    size: u32,
    data: Bytes,
    placed: Bytes,
    mapped: Bytes,
    attributes: &Attributes,
    what: Seek,
    caller: Caller,
    offset_and_bytes: (u64, u64),
    how: Allocation,
) {
    let _: Result<Bytes> = client.read(handle, offset, size).await;
    let _: Result<Bytes> = client.read_pages(handle, offset, size).await;
    let _: Result<u32> = client.write(handle, offset, data).await;
    let _: Result<u32> = client.write_at(handle, offset, placed).await;
    let _: Result<u32> = client.write_mapped(handle, offset, mapped).await;
    let _: () = client.write_drops_privileges(handle);
    let _: Result<u64> = client.allocated_bytes(attributes).await;
    let _: Result<Option<u64>> = client.seek(handle, offset, what).await;
    let _: Result<()> = client.allocate(caller, handle, offset_and_bytes, how).await;
    let _: Result<()> = client.punch(caller, handle, offset_and_bytes).await;
}

async fn client_locks(
    client: &Client,
    handle: FileHandleId,
    locker: (LockFamily, u64, u32),
    range_and_kind: (LockRange, LockKind),
    wait: LockWait,
    stop: &CancellationToken,
    family_and_number: (LockFamily, u64),
    range: LockRange,
    number: u64,
    inode: InodeId,
) {
    let _: Result<()> = client.lock(handle, locker, range_and_kind, wait, stop).await;
    let _: Result<()> = client.unlock(handle, family_and_number, range).await;
    let _: Result<Option<FileLock>> = client.test_lock(handle, number, range_and_kind).await;
    let _: bool = client.unlock_closing(handle, number);
    let _: Result<()> = client.unlock_closed(handle, number).await;
    let _: bool = client.knows_locks(inode);
}

async fn client_names(
    client: &Client,
    parent: InodeId,
    name: &ValidName,
    caller: Caller,
    mode: NewMode,
    kind: FileKind,
    rdev: u32,
    target: &[u8],
    inode: InodeId,
    new_parent: InodeId,
    new_name: &ValidName,
    rename_mode: RenameMode,
) {
    let _: Result<Attributes> = client.lookup(parent, name).await;
    let _: Option<Result<Attributes>> = client.known_entry(parent, name);
    let _: Result<Attributes> = client.mkdir(caller, parent, name, mode).await;
    let _: Result<Attributes> = client.mknod(caller, parent, name, kind, mode, rdev).await;
    let _: Result<Attributes> = client.symlink(caller, parent, name, target).await;
    let _: Result<Attributes> = client.link(caller, inode, parent, name).await;
    let _: Result<()> = client.unlink(caller, parent, name).await;
    let _: Result<()> = client.rmdir(caller, parent, name).await;
    let _: Result<()> = client
        .rename(caller, parent, name, new_parent, new_name, rename_mode)
        .await;
    let _: Result<Vec<u8>> = client.readlink(inode).await;
    let _: Result<InodeId> = client.parent(inode).await;
}

async fn client_pages(client: &Client, attributes: &Attributes, shown: &mut Attributes) {
    let _: () = client.shows(attributes);
    let _: bool = client.has_outdated_pages(attributes);
    let _: () = client.drop_outdated_pages(attributes).await;
    let _: bool = client.answers_for_pages(shown);
}

async fn client_syncs(
    client: &Client,
    handle: FileHandleId,
    what: SyncScope,
    inode: InodeId,
    directory: &OpenDirectory,
) {
    let _: Result<()> = client.flush(handle).await;
    let _: Option<Result<()>> = client.flush_now(handle);
    let _: Result<()> = client.fsync(handle, what).await;
    let _: Result<()> = client.sync_all().await;
    let _: OpenDirectory = client.open_directory(inode);
    let _: Result<()> = client.fsync_directory(directory).await;
}

async fn client_xattrs(
    client: &Client,
    inode: InodeId,
    name: &[u8],
    caller: Caller,
    value: &[u8],
    mode: XattrMode,
    change: PolicyChange,
) {
    let _: Result<Vec<u8>> = client.get_xattr(inode, name).await;
    let _: Result<()> = client.set_xattr(caller, inode, name, value, mode).await;
    let _: Result<Vec<Vec<u8>>> = client.list_xattr(inode).await;
    let _: Result<()> = client.remove_xattr(caller, inode, name).await;
    let _: Result<()> = client.set_policy(caller, inode, change).await;
}

async fn client_conflicts(
    client: &Client,
    inode: InodeId,
    id: ConflictId,
    how: Resolution,
    by: &str,
    entry: &ConflictEntry,
    choice: Choice,
    versions: &Versions,
    content: &mut &[u8],
    conflict: &Conflict,
    attributes: &Attributes,
    which: Version,
    to: &mut Vec<u8>,
) {
    let _: Result<Vec<ConflictEntry>> = client.conflicts().await;
    let _: Result<ConflictEntry> = client.conflict(inode, id).await;
    let _: Result<()> = client.record_resolution(inode, id, how, by).await;
    let _: Result<Option<Vec<u8>>> = client.resolve(entry, choice, by).await;
    let _: Result<()> = client.resolve_merged(versions, content, by).await;
    let _: Result<Versions> = client.versions(entry).await;
    let _: Result<Vec<(u64, Bytes)>> = client.other_version(conflict, attributes).await;
    let _: Result<()> = client.copy_version(versions, which, to).await;
}
