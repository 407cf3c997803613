//! Keys of rows. Each is a tag byte, followed by ids as big-endian numbers, so that keys sort like
//! their ids.
//!
//! | key | value |
//! |---|---|
//! | `m` 0x00 | format version and cluster; written last, so a store without it is half filled |
//! | `m` 0x01 | log position of this state, in the encoding of the consensus engine |
//! | `m` 0x02 | counters: next inode, next session, inodes, orphans, sessions |
//! | `m` 0x03 | the whole routing table, up to format 17; it is split at its next change |
//! | `m` 0x04 | the secret with which capabilities are made |
//! | `m` 0x05 | the key that signs tokens |
//! | `m` 0x06 | settings and last checkpoint of the audit trail |
//! | `m` 0x07 | how often mounts were told to fetch their keys again |
//! | `m` 0x08 | the names with revoked certificates |
//! | `m` 0x09 | all roles and groups |
//! | `m` 0x0a | the roles and gids that are disabled |
//! | `m` 0x0b | the volumes whose opens are recorded |
//! | `m` 0x0c | the public key with which the key service signs tokens |
//! | `m` 0x0d | the number of requests that were carried out once |
//! | `m` 0x0e | the addresses of key servers that have moved |
//! | `m` 0x0f | how far the log of the key servers is committed |
//! | `m` 0x10 | present findings and muted codes |
//! | `m` 0x11 | the days that the audit trail should reach back |
//! | `m` 0x12 | the routing table's version and settings |
//! | `m` 0x13 | since which record the trail describes events, and whether it records writes |
//! | `m` 0x14 | all feeds |
//! | `m` 0x15 | the next snapshot's number, and the revision of their list |
//! | `m` 0x16 | schedules of snapshots, the state of backups, and that of a standby |
//! | `m` 0x17 | the rate limits of gateways |
//! | `m` 0x18 to 0x1f | see their constants |
//! | `J` id(16) | how the holder of that token proves it to a gateway |
//! | `K` attribute user(8) | empty: that user has it; see `state/user_index.rs` |
//! | `L` class id(16) | that token is in it; see `state/token_index.rs` |
//! | `G` volume(8) span(8) | how many files of the volume have an inode number in that span |
//! | `X` volume(8) | empty: the volume has ended, and the key servers still have its keys |
//! | `Z` snapshot(8) | a snapshot |
//! | `S` volume(4) key snapshot(4) | the row with that key as the snapshot has it, if any |
//! | `U` snapshot(4) key | empty: there is such a saved row |
//! | `B` data(16) snapshot(4) | a base: the source of clones as it was then |
//! | `B` data(16) snapshot(4) 0 | the volume against whose share that base counts |
//! | `C` data(16) snapshot(4) inode(8) | that file may show the base |
//! | `F` data(16) 0(4) inode(8) | the same for a cold base; no search reads these |
//! | `M` 0 data(16), `M` 1 inode(8) data(16) | the file that has moved away from a base's data; that data id |
//! | `W` data(16) 0(4) inode(8) | empty: that claim on a cold base may be unused |
//! | `P` directory(8) record(8) | where the directory was until that record, and its row |
//! | `Q` segment(8) record(8) directory(8) | empty: that row goes with this segment of the trail |
//! | `R` kind(1) number(8) | one of its chains, tables, nodes or locations |
//! | `O` id(16) | who has sent this request, and its outcome |
//! | `N` place(8) | the id of one of the last requests |
//! | `T` directory(8) | how long its entries stay in the trash, and its name if it is there too |
//! | `A` since(8) inode(8) | reserved numbers that no file has got, and that may have chunks |
//! | `D` directory(8) | how many orphans were below it, and its permissions if it is removed |
//! | `Y` volume(8) | the highest version of its KEK that may wrap a key |
//! | `f` number(8) | an event: a finding was raised or cleared |
//! | `i` inode(8) | the inode |
//! | `b` origin(8) number(8) | the inode that points to this data id, unless it is numbered alike |
//! | `d` directory(8) slot(8) | inode and name of one entry; see [`Slot`] |
//! | `x` inode(8) hash(16) | name and value of an extended attribute; hash is that of the name |
//! | `I` inode(8) | the sealed block of an inline file |
//! | `V` volume(8) | the longest inline file there, unless that is the default |
//! | `o` inode(8) | an unlinked regular file: when it lost its last name |
//! | `t` until(8) inode(8) | something in the trash: where it was; removed for good at that time |
//! | `s` session(8) | a session |
//! | `c` inode(8) conflict(8) | a conflict between versions of the file |
//! | `H` session(8) | the last epoch of holds that the session has released itself |
//! | `h` session(8) | the epoch of the session's holds, and its reserved inode numbers |
//! | `l` inode(8) | the locks of a file, or the session that decides about them |
//! | `k` session(8) | number of files whose locks the session has, or decides about |
//! | `k` session(8) inode(8) | empty: this is one of those files |
//! | `a` inode(8) | the access list of a file or directory |
//! | `u` user(8) | a user |
//! | `p` user(8) | the kind of a principal, and whether it is removed; without it, a person |
//! | `n` hash(16) | the number of the user with this name |
//! | `j` id(16) | a token |
//! | `v` volume(8) | a volume |
//! | `w` volume(8) | what a volume contains |
//! | `y` volume(8) | the lowest version of its KEK that may wrap another key |
//! | `z` volume(8) | empty: it counts what each user and group has |
//! | `q` volume(8) kind(4) id(4) | limits and usage of a user (kind 0) or a group (1) there |
//! | `e` volume(8) session(8) uid(4) gid(4) | bytes by which that owner's files may grow there |
//! | `E` volume(8) session(8) uid(4) gid(4) | inodes that an epoch may create for that owner |
//! | `g` number(8) | a segment of the audit trail |
//! | `r` session(8) sequence(8) | the answer to a change, so that a retry does not apply it again |
//!
//! No key contains a name or data, since keys are on the disk in plaintext.

use dfs_common::clone::BaseId;
use dfs_common::conflict::ConflictId;
use dfs_common::wire::meta::UpdateId;
use dfs_common::{
    Account, DataId, InodeId, Owner, SequenceNumber, SessionId, SnapshotId, Timestamp, TokenId, TrashId, UserId,
    VolumeId,
};

pub const FORMAT: [u8; 2] = [b'm', 0];
pub const POSITION: [u8; 2] = [b'm', 1];
pub const COUNTERS: [u8; 2] = [b'm', 2];
pub const WHOLE_ROUTING: [u8; 2] = [b'm', 3];
pub const SECRET: [u8; 2] = [b'm', 4];
pub const SIGNER: [u8; 2] = [b'm', 5];
pub const AUDIT: [u8; 2] = [b'm', 6];
pub const KEY_REVISION: [u8; 2] = [b'm', 7];
pub const REVOKED: [u8; 2] = [b'm', 8];
pub const ROSTER: [u8; 2] = [b'm', 9];
pub const SUSPENDED: [u8; 2] = [b'm', 0x0a];
pub const RECORDED: [u8; 2] = [b'm', 0x0b];
pub const TOKEN_KEY: [u8; 2] = [b'm', 0x0c];

pub const REQUESTS: [u8; 2] = [b'm', 0x0d];
pub const KEY_SERVERS: [u8; 2] = [b'm', 0x0e];
pub const KEY_LOG: [u8; 2] = [b'm', 0x0f];
pub const HEALTH: [u8; 2] = [b'm', 0x10];
pub const AUDIT_DAYS: [u8; 2] = [b'm', 0x11];
pub const ROUTING_HEAD: [u8; 2] = [b'm', 0x12];
pub const EVENTS: [u8; 2] = [b'm', 0x13];
pub const FEEDS: [u8; 2] = [b'm', 0x14];
pub const SNAPSHOT_HEAD: [u8; 2] = [b'm', 0x15];
pub const PROTECTION: [u8; 2] = [b'm', 0x16];
pub const RATES: [u8; 2] = [b'm', 0x17];
/// Metadata servers that have equivocated.
pub const BANS: [u8; 2] = [b'm', 0x18];
/// How often the group has changed its mode.
pub const CONVERSIONS: [u8; 2] = [b'm', 0x19];
/// The cluster's protocol.
pub const PROTOCOL: [u8; 2] = [b'm', 0x1a];
/// The gateways that should be running.
pub const GATEWAYS: [u8; 2] = [b'm', 0x1b];

/// The removals of trees that run, and the last ones that have ended.
pub const REMOVALS: [u8; 2] = [b'm', 0x1c];
/// The first volume whose files are indexed. With this row, users and tokens are indexed too.
pub const INDEXED: [u8; 2] = [b'm', 0x1d];
/// The highest uid that a user has had, apart from very large ones.
pub const HIGHEST_UID: [u8; 2] = [b'm', 0x1e];
/// The rules of tiering, and the last report of the mover.
pub const TIERING: [u8; 2] = [b'm', 0x1f];
/// Sorts after every key.
pub const END: [u8; 1] = [0xff];

/// An entry of the routing table. All of them lie between `R` and `S`.
#[must_use]
pub fn routing_entry(kind: u8, number: u64) -> Vec<u8> {
    [&[b'R', kind][..], &number.to_be_bytes()].concat()
}

/// Slots that a name may take, starting with the one of its hash. In a directory of a billion
/// files, two names have the same 63 bits with a probability of about 5 %. Eight names never have,
/// unless the key of the hash leaked.
pub const PROBES: u64 = 8;

/// Lower slots are reserved for `.`, `..` and the start of a listing.
const FIRST_SLOT: u64 = 3;

/// Place of an entry in its directory: 63 bits of the name's keyed hash, or one of the next numbers
/// if others have taken that. It is also the readdir cookie, so it fits a signed 64-bit offset and
/// is 3 or more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot(pub u64);

impl Slot {
    /// The first slot for a name with this keyed hash.
    pub fn of_hash(hash: &[u8; 16]) -> Self {
        let mut first = [0; 8];
        first.copy_from_slice(&hash[..8]);
        let room = (1_u64 << 63) - FIRST_SLOT - PROBES;
        Self(FIRST_SLOT + (u64::from_be_bytes(first) >> 1) % room)
    }
}

fn key(tag: u8, id: u64) -> Vec<u8> {
    let mut key = Vec::with_capacity(25);
    key.push(tag);
    key.extend_from_slice(&id.to_be_bytes());
    key
}

fn pair(tag: u8, id: u64, second: u64) -> Vec<u8> {
    let mut key = key(tag, id);
    key.extend_from_slice(&second.to_be_bytes());
    key
}

pub fn health_event(number: u64) -> Vec<u8> {
    key(b'f', number)
}

pub fn inode(inode: InodeId) -> Vec<u8> {
    key(b'i', inode.0)
}

/// [`inode`] without an allocation.
pub fn inode_array(inode: InodeId) -> [u8; 9] {
    let mut key = [b'i'; 9];
    key[1..].copy_from_slice(&inode.0.to_be_bytes());
    key
}

pub fn inline_block(inode: InodeId) -> Vec<u8> {
    key(b'I', inode.0)
}

pub fn inline_limit(volume: VolumeId) -> Vec<u8> {
    key(b'V', volume.0.into())
}

pub fn kek_floor(volume: VolumeId) -> Vec<u8> {
    key(b'y', volume.0.into())
}

pub fn kek_highest(volume: VolumeId) -> Vec<u8> {
    key(b'Y', volume.0.into())
}

pub fn file_span(volume: VolumeId, span: u64) -> Vec<u8> {
    pair(b'G', volume.0.into(), span)
}

pub fn ended_volume(volume: VolumeId) -> Vec<u8> {
    key(b'X', volume.0.into())
}

/// The volume in a key that begins with one.
pub fn volume_of(key: &[u8]) -> Option<VolumeId> {
    u32::try_from(first_id(key)?).ok().map(VolumeId)
}

pub fn outcome(id: UpdateId) -> Vec<u8> {
    [&b"O"[..], &id.0].concat()
}

pub fn request(place: u64) -> Vec<u8> {
    key(b'N', place)
}

pub fn abandoned(since: Timestamp, first: u64) -> Vec<u8> {
    pair(b'A', u64::try_from(since.nanos).unwrap_or(0), first)
}

pub fn needed_directory(directory: InodeId) -> Vec<u8> {
    key(b'D', directory.0)
}

pub fn trash_parent(directory: InodeId) -> Vec<u8> {
    key(b'T', directory.0)
}

pub fn data_owner(data: DataId) -> Vec<u8> {
    pair(b'b', data.origin.0, data.number)
}

/// The inode, if this is the key of an inode's row.
pub fn inode_of(key: &[u8]) -> Option<InodeId> {
    first_id(key).filter(|_| key.starts_with(b"i")).map(InodeId)
}

pub fn dentry(directory: InodeId, slot: Slot) -> Vec<u8> {
    pair(b'd', directory.0, slot.0)
}

pub fn xattr(inode: InodeId, hash: &[u8; 16]) -> Vec<u8> {
    let mut key = key(b'x', inode.0);
    key.extend_from_slice(hash);
    key
}

/// All extended attributes of an inode: `from..to`.
pub fn xattrs(inode: InodeId) -> (Vec<u8>, Vec<u8>) {
    (key(b'x', inode.0), key(b'x', inode.0.saturating_add(1)))
}

pub fn orphan(inode: InodeId) -> Vec<u8> {
    key(b'o', inode.0)
}

pub fn trash(id: TrashId) -> Vec<u8> {
    pair(b't', id.until.nanos.max(0).cast_unsigned(), id.inode.0)
}

/// After every key of the trash.
pub fn trash_end() -> Vec<u8> {
    vec![b't' + 1]
}

pub fn trash_id(key: &[u8]) -> Option<TrashId> {
    Some(TrashId {
        until: Timestamp::from_nanos(first_id(key)?.cast_signed()),
        inode: InodeId(second_id(key)?),
    })
}

pub fn access(inode: InodeId) -> Vec<u8> {
    key(b'a', inode.0)
}

pub fn user(user: UserId) -> Vec<u8> {
    key(b'u', user.0)
}

pub fn volume(volume: VolumeId) -> Vec<u8> {
    key(b'v', u64::from(volume.0))
}

pub fn usage(volume: VolumeId) -> Vec<u8> {
    key(b'w', u64::from(volume.0))
}

pub fn profile(user: UserId) -> Vec<u8> {
    key(b'p', user.0)
}

pub fn counts_owners(volume: VolumeId) -> Vec<u8> {
    key(b'z', u64::from(volume.0))
}

pub fn quota(volume: VolumeId, account: Account) -> Vec<u8> {
    let account = match account {
        Account::User(uid) => u64::from(uid),
        Account::Group(gid) => 1 << 32 | u64::from(gid),
    };
    pair(b'q', u64::from(volume.0), account)
}

/// All quotas in a volume: `from..to`.
pub fn quotas(volume: VolumeId) -> (Vec<u8>, Vec<u8>) {
    (key(b'q', u64::from(volume.0)), key(b'q', u64::from(volume.0) + 1))
}

/// The account in the key of a quota.
pub fn account_of(key: &[u8]) -> Option<Account> {
    second_id(key).map(|id| match id >> 32 {
        0 => Account::User(id as u32),
        _ => Account::Group(id as u32),
    })
}

/// `None`: an allowance from format 14, which is for any owner.
pub fn allowance(volume: VolumeId, session: SessionId, owner: Option<Owner>) -> Vec<u8> {
    let mut key = pair(b'e', u64::from(volume.0), session.0);
    key.extend(
        owner
            .iter()
            .flat_map(|owner| [owner.uid, owner.gid])
            .flat_map(u32::to_be_bytes),
    );
    key
}

/// The owner in the key of an allowance.
pub fn owner_of(key: &[u8]) -> Option<Owner> {
    let number = |at: usize| Some(u32::from_be_bytes(key.get(at..at + 4)?.try_into().ok()?));
    Some(Owner {
        uid: number(17)?,
        gid: number(21)?,
    })
}

/// The allowances of all sessions in a volume: `from..to`.
pub fn allowances(volume: VolumeId) -> (Vec<u8>, Vec<u8>) {
    (
        allowance(volume, SessionId(0), None),
        allowance(volume, SessionId(u64::MAX), None),
    )
}

pub fn inode_allowance(volume: VolumeId, session: SessionId, owner: Owner) -> Vec<u8> {
    let mut key = allowance(volume, session, Some(owner));
    key[0] = b'E';
    key
}

/// The allowances of inodes in a volume: `from..to`.
pub fn inode_allowances(volume: VolumeId) -> (Vec<u8>, Vec<u8>) {
    (
        pair(b'E', u64::from(volume.0), 0),
        pair(b'E', u64::from(volume.0), u64::MAX),
    )
}

pub fn token(id: TokenId) -> Vec<u8> {
    [&b"j"[..], &id.0].concat()
}

/// How the keys of all proofs begin.
pub const PROOFS: [u8; 1] = *b"J";

pub fn proof(id: TokenId) -> Vec<u8> {
    [&PROOFS[..], &id.0].concat()
}

/// All tokens.
pub fn tokens() -> (Vec<u8>, Vec<u8>) {
    (vec![b'j'], vec![b'j' + 1])
}

pub fn token_of(key: &[u8]) -> Option<TokenId> {
    Some(TokenId(key.get(1..17)?.try_into().ok()?))
}

pub fn user_name(hash: &[u8; 16]) -> Vec<u8> {
    [&b"n"[..], hash].concat()
}

/// A segment of the audit trail.
pub fn audit_segment(number: u64) -> Vec<u8> {
    key(b'g', number)
}

pub fn session(session: SessionId) -> Vec<u8> {
    key(b's', session.0)
}

pub fn hold(session: SessionId) -> Vec<u8> {
    key(b'h', session.0)
}

pub fn released(session: SessionId) -> Vec<u8> {
    key(b'H', session.0)
}

pub fn locks(inode: InodeId) -> Vec<u8> {
    key(b'l', inode.0)
}

pub fn locked_count(session: SessionId) -> Vec<u8> {
    key(b'k', session.0)
}

pub fn locked(session: SessionId, inode: InodeId) -> Vec<u8> {
    pair(b'k', session.0, inode.0)
}

/// All [`locked`] files of a session: `from..to`.
pub fn locked_files(session: SessionId) -> (Vec<u8>, Vec<u8>) {
    (pair(b'k', session.0, 0), key(b'k', session.0.saturating_add(1)))
}

pub fn conflict(inode: InodeId, conflict: ConflictId) -> Vec<u8> {
    pair(b'c', inode.0, conflict.0)
}

/// All conflicts of a file: `from..to`.
pub fn conflicts(inode: InodeId) -> (Vec<u8>, Vec<u8>) {
    (key(b'c', inode.0), key(b'c', inode.0.saturating_add(1)))
}

/// All entries of a directory: `from..to`.
pub fn dentries(directory: InodeId) -> (Vec<u8>, Vec<u8>) {
    (key(b'd', directory.0), key(b'd', directory.0.saturating_add(1)))
}

pub fn answer(session: SessionId, sequence: SequenceNumber) -> Vec<u8> {
    pair(b'r', session.0, sequence.0)
}

/// All remembered answers of a session: `from..to`.
pub fn answers(session: SessionId) -> (Vec<u8>, Vec<u8>) {
    (key(b'r', session.0), key(b'r', session.0.saturating_add(1)))
}

/// The first id in a key.
pub fn first_id(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(1..9)?.try_into().ok()?))
}

/// The second id in a key that has two.
pub fn second_id(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(9..17)?.try_into().ok()?))
}

/// The slot in the key of a directory entry.
pub fn slot_of(key: &[u8]) -> Option<Slot> {
    second_id(key).map(Slot)
}

pub fn departure(directory: InodeId, record: u64) -> Vec<u8> {
    pair(b'P', directory.0, record)
}

/// The departures of a directory after this record.
pub fn departures_after(directory: InodeId, record: u64) -> (Vec<u8>, Vec<u8>) {
    (
        departure(directory, record.saturating_add(1)),
        departure(directory, u64::MAX),
    )
}

/// The record in the key of a departure.
pub fn departure_record(key: &[u8]) -> Option<u64> {
    second_id(key)
}

pub fn departure_mark(segment: u64, record: u64, directory: InodeId) -> Vec<u8> {
    [&pair(b'Q', segment, record)[..], &directory.0.to_be_bytes()].concat()
}

pub fn departure_marks(segments: &std::ops::Range<u64>) -> (Vec<u8>, Vec<u8>) {
    (key(b'Q', segments.start), key(b'Q', segments.end))
}

/// The key of the departure that a mark stands for.
pub fn marked_departure(mark: &[u8]) -> Option<Vec<u8>> {
    Some([b"P", mark.get(17..25)?, mark.get(9..17)?].concat())
}

pub fn snapshot(id: SnapshotId) -> Vec<u8> {
    key(b'Z', id.0.into())
}

/// Sorts before every saved version of the row.
pub fn saved_rows(volume: VolumeId, key: &[u8]) -> Vec<u8> {
    [&b"S"[..], &volume.0.to_be_bytes(), key].concat()
}

pub fn saved(volume: VolumeId, key: &[u8], id: SnapshotId) -> Vec<u8> {
    [&saved_rows(volume, key)[..], &id.0.to_be_bytes()].concat()
}

/// The original key and the snapshot in the key of a saved row.
pub fn split_saved(key: &[u8]) -> Option<(&[u8], SnapshotId)> {
    let (original, id) = key.get(5..)?.split_last_chunk()?;
    Some((original, SnapshotId(u32::from_be_bytes(*id))))
}

pub fn saved_mark(id: SnapshotId, key: &[u8]) -> Vec<u8> {
    [&b"U"[..], &id.0.to_be_bytes(), key].concat()
}

/// The original key in a mark.
pub fn marked_key(mark: &[u8]) -> &[u8] {
    mark.get(5..).unwrap_or_default()
}

/// Sorts like the id.
pub fn base(id: BaseId) -> Vec<u8> {
    [
        &pair(b'B', id.data.origin.0, id.data.number)[..],
        &id.snapshot.0.to_be_bytes(),
    ]
    .concat()
}

/// The file that had this data before a move.
pub fn former_owner(data: DataId) -> Vec<u8> {
    [&b"M\0"[..], &data_owner(data)[1..]].concat()
}

/// The reverse. The first and last possible ids bound those of one file.
pub fn former_data(inode: InodeId, data: DataId) -> Vec<u8> {
    [&b"M\x01"[..], &inode.0.to_be_bytes(), &data_owner(data)[1..]].concat()
}

pub fn base_volume(id: BaseId) -> Vec<u8> {
    [base(id), vec![0]].concat()
}

pub fn clone(base: BaseId, inode: InodeId) -> Vec<u8> {
    claim(if base.is_cold() { b'F' } else { b'C' }, base, inode)
}

/// What the search for unused claims reads: the claim itself, or for a cold base a note.
pub fn searched_claim(base: BaseId, inode: InodeId) -> Vec<u8> {
    claim(if base.is_cold() { b'W' } else { b'C' }, base, inode)
}

fn claim(kind: u8, base: BaseId, inode: InodeId) -> Vec<u8> {
    [&[kind][..], &self::base(base)[1..], &inode.0.to_be_bytes()].concat()
}

/// The base in its own key, or in that of a clone.
pub fn base_of(key: &[u8]) -> Option<BaseId> {
    let data = DataId {
        origin: SessionId(first_id(key)?),
        number: second_id(key)?,
    };
    Some(BaseId {
        data,
        snapshot: SnapshotId(u32::from_be_bytes(key.get(17..21)?.try_into().ok()?)),
    })
}

pub fn clone_of(key: &[u8]) -> Option<(BaseId, InodeId)> {
    Some((
        base_of(key)?,
        InodeId(u64::from_be_bytes(key.get(21..)?.try_into().ok()?)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_keys() {
        assert_eq!(inode(InodeId(0x0102)), [b'i', 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(
            dentry(InodeId(1), Slot(3)),
            [b'd', 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 3]
        );
        assert_eq!(xattr(InodeId(1), &[7; 16])[..9], [b'x', 0, 0, 0, 0, 0, 0, 0, 1]);
        assert_eq!(xattr(InodeId(1), &[7; 16])[9..], [7; 16]);
        assert_eq!(orphan(InodeId(9)), [b'o', 0, 0, 0, 0, 0, 0, 0, 9]);
        assert_eq!(session(SessionId(9)), [b's', 0, 0, 0, 0, 0, 0, 0, 9]);
        assert_eq!(
            conflict(InodeId(1), ConflictId(2)),
            [b'c', 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2]
        );
        assert_eq!(hold(SessionId(9)), [b'h', 0, 0, 0, 0, 0, 0, 0, 9]);
        assert_eq!(locks(InodeId(9)), [b'l', 0, 0, 0, 0, 0, 0, 0, 9]);
        assert_eq!(
            locked(SessionId(1), InodeId(2)),
            [b'k', 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2]
        );
        assert_eq!(
            answer(SessionId(1), SequenceNumber(2)),
            [b'r', 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2]
        );
        assert_eq!(slot_of(&dentry(InodeId(1), Slot(77))), Some(Slot(77)));
        assert_eq!(first_id(&orphan(InodeId(9))), Some(9));
    }

    #[test]
    fn slots_fit_a_signed_offset_and_leave_room_to_probe() {
        for hash in [[0; 16], [0xff; 16], [0x80; 16], [0x7f; 16]] {
            let slot = Slot::of_hash(&hash);
            assert!(slot.0 >= FIRST_SLOT);
            assert!(i64::try_from(slot.0 + PROBES).is_ok());
        }
    }
}
