//! What each code means: `dfs health explain`, and docs/reference/health.md.

use dfs_common::HealthCode;

use super::severity::Health;

/// Text about a code. Names of servers are examples.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Explanation {
    pub code: HealthCode,
    pub severity: Health,
    /// One line, without a full stop.
    pub summary: &'static str,
    pub causes: &'static str,
    pub consequences: &'static str,
    pub remedy: &'static str,
}

impl Explanation {
    /// Its parts, each with a title.
    #[must_use]
    pub const fn parts(&self) -> [(&'static str, &'static str); 3] {
        [
            ("Causes", self.causes),
            ("Consequences", self.consequences),
            ("What to do", self.remedy),
        ]
    }
}

#[must_use]
pub const fn explain(code: HealthCode) -> Explanation {
    EXPLANATIONS[code as usize]
}

const fn entry(
    code: HealthCode,
    severity: Health,
    summary: &'static str,
    [causes, consequences, remedy]: [&'static str; 3],
) -> Explanation {
    Explanation {
        code,
        severity,
        summary,
        causes,
        consequences,
        remedy,
    }
}

/// In the order of [`HealthCode::ALL`], which a test checks.
const EXPLANATIONS: [Explanation; HealthCode::ALL.len()] = [
    entry(
        HealthCode::NoLeader,
        Health::Failed,
        "The metadata servers have no leader",
        [
            "Fewer than two of the three metadata servers (in Byzantine mode, three of four) run and reach each \
             other, or an election is under way.",
            "Names and attributes can be neither read nor changed. Data in files that are open can be read for a \
             moment. Nothing is lost.",
            "Start metadata servers until enough run: `dfs machine start` on their machines. If they run, check \
             the network between them. If too many are lost for good: `dfs recover`. This code cannot be muted, \
             and is not in the history, since only a leader records it.",
        ],
    ),
    entry(
        HealthCode::NoChains,
        Health::Failed,
        "The cluster has no chains yet",
        [
            "Fewer than three storage nodes have ever joined.",
            "No file can have data.",
            "Add disks until there are three: `dfs machine add` prints a token for `dfs join TOKEN --disk DIR`.",
        ],
    ),
    entry(
        HealthCode::ChainFailed,
        Health::Failed,
        "A chain has fewer than two replicas in sync, or an erasure set fewer than four shards",
        [
            "Several of its nodes are down, or their disks are lost.",
            "With one replica, its files can be read, and writes wait. With none, they can be neither read nor \
             written until one of its last servers returns. Calls wait up to 30 s and then fail.",
            "Start the nodes that `dfs health detail` names. If they are gone for good, it also names the command \
             with which the chain continues with the data that is left.",
        ],
    ),
    entry(
        HealthCode::DataLost,
        Health::Failed,
        "Chunks are damaged, and no node has a sound copy",
        [
            "Disks of several nodes have damaged the same block.",
            "Reads of these blocks fail with `EIO`. Everything else can be read.",
            "`dfs scrub errors` lists the files. Write those blocks again, or restore or remove the files.",
        ],
    ),
    entry(
        HealthCode::DiskReplaced,
        Health::Failed,
        "A node came back without the disk that has the only complete copy of a chain",
        [
            "The disk was replaced or emptied, or another directory is mounted in its place.",
            "The node is not taken in, and the chains wait for the old disk.",
            "Bring the old disk back and restart the node. If it is gone for good, `dfs node accept-data-loss \
             storage-1` continues with older copies.",
        ],
    ),
    entry(
        HealthCode::ChainDegraded,
        Health::Degraded,
        "A chain has two of three replicas in sync, or an erasure set lacks a shard",
        [
            "One of its nodes is down, stands aside, or has returned and is still being brought up to date.",
            "Everything can be read and written. If another node of the chain dies now, writes wait.",
            "Start the node that is down. `dfs resync status` shows how long the copying will take. If a spare \
             node exists, it takes the place of one that has been down for ten minutes.",
        ],
    ),
    entry(
        HealthCode::NodeDown,
        Health::Degraded,
        "A storage node does not answer",
        [
            "Its process has ended, its machine is down or suspended, or the network to it is cut.",
            "Its chains continue with two replicas.",
            "Run `dfs machine start` on its machine, or `dfs dev start storage-1` in a development cluster. If it \
             stops again, `journalctl -u dfs@storage-1` says why.",
        ],
    ),
    entry(
        HealthCode::NodeMaintenance,
        Health::Degraded,
        "A storage node is away for maintenance",
        [
            "An administrator announced that with `dfs node maintenance`.",
            "Its chains continue with two replicas, and no other node takes its place.",
            "Start the node when the work is done, then run `dfs node maintenance storage-1 --end`.",
        ],
    ),
    entry(
        HealthCode::NodeUnheard,
        Health::Degraded,
        "A storage node stands aside because its neighbours do not hear it",
        [
            "The network between storage nodes is cut or drops packets, often in one direction only.",
            "Its chains continue without it, so that their writes do not wait.",
            "Check network, firewall and MTU between the nodes that `dfs health detail` names. The node is taken \
             back by itself.",
        ],
    ),
    entry(
        HealthCode::MetaDown,
        Health::Degraded,
        "A metadata server does not answer, or cannot vote yet",
        [
            "Its process has ended, its machine is down, or the network to it is cut.",
            "The others continue. If another one fails, the cluster stops until one of the two is back.",
            "Run `dfs machine start` on its machine. If it stops again, `journalctl -u dfs@meta-3` says why. If \
             the machine is lost: `dfs machine replace NAME`.",
        ],
    ),
    entry(
        HealthCode::DiskSlow,
        Health::Degraded,
        "A storage node stands aside because its disk is far slower than those of its peers",
        [
            "The disk is about to fail, a RAID array rebuilds, or another program keeps the disk busy.",
            "Its chains continue without it, so that they do not become as slow. It is tried again after some \
             seconds, each time after a longer pause.",
            "Look at `iostat -x 1` and `smartctl -a` on that machine. To use the node no more: `dfs node drain \
             storage-1`.",
        ],
    ),
    entry(
        HealthCode::DiskCondemned,
        Health::Degraded,
        "A storage node does not trust its disk any more",
        [
            "The disk failed a write or a sync, so nobody knows which data reached it.",
            "The node is filled again from the other replicas. If it has the only copy of something, its store is \
             left alone, and its chains wait.",
            "Check the disk, and replace it if it is broken. If it is well and chains wait for it: `dfs node trust \
             storage-1 --i-know`.",
        ],
    ),
    entry(
        HealthCode::DataDamaged,
        Health::Degraded,
        "Stored data is damaged and being repaired",
        [
            "A disk returned different data from what was written. Checksums reveal that.",
            "None for users: damaged blocks are never served, and are copied from another replica.",
            "Wait until they are repaired. `dfs scrub errors` lists them. If one disk does that often, replace it.",
        ],
    ),
    entry(
        HealthCode::StorageFull,
        Health::Failed,
        "The disk of a storage node is full",
        [
            "The files of the cluster, or of other programs on that disk, have filled it.",
            "Writes to its chains fail with `ENOSPC`, as on every full disk. Reading and removing still work.",
            "Remove files, empty the trash (`dfs trash empty`), or add disks (`dfs machine add`).",
        ],
    ),
    entry(
        HealthCode::MetaNearlyFull,
        Health::Degraded,
        "The disk of a metadata or key server is nearly full",
        [
            "Other programs have filled it, or the file system has more names and inline files than the disk has \
             room for.",
            "While a metadata disk is low, no new file is inline, so small files take longer to write. When the \
             disk is full and this server leads, nothing new can be created, and the severity is `failed`. Reading \
             and removing still work.",
            "Make room on the disk that holds `/var/lib/dfs`. No restart is needed. `dfs volume set DIR --inline 0` \
             keeps the content of a volume's new files off metadata disks.",
        ],
    ),
    entry(
        HealthCode::ResourcesShort,
        Health::Degraded,
        "A storage node has run out of something that its disk calls need",
        [
            "A limit of file descriptors or memory is too low, or the data directory has other permissions.",
            "Operations on that node fail and are repeated. Its data is not affected.",
            "Raise the limit, such as `LimitNOFILE`, with `systemctl edit dfs@storage-1`, and restart that unit. \
             The data directory must belong to the account `dfs`.",
        ],
    ),
    entry(
        HealthCode::ClockSkew,
        Health::Degraded,
        "A machine's clock is more than ten seconds off",
        [
            "The machine has no time service, or was suspended.",
            "Files get the cluster's time, so they are right. Programs such as make, which compare them with the \
             clock of the machine, may be misled.",
            "Set the clock of that machine, best by a time service such as chrony.",
        ],
    ),
    entry(
        HealthCode::PortTaken,
        Health::Degraded,
        "Another program uses a server's port for TCP",
        [
            "Each server uses UDP and TCP on one port, and the TCP port was taken when it started.",
            "The server works, but the others would notice its death after 0.8 s instead of at once.",
            "Stop that program: `ss -ltnp` shows it. The server takes the port within a second.",
        ],
    ),
    entry(
        HealthCode::ResyncsPaused,
        Health::Degraded,
        "Copying to replicas that are out of sync is paused",
        [
            "An administrator paused it with `dfs resync pause`.",
            "A node that returns does not serve until its data is up to date, so chains stay degraded.",
            "`dfs resync resume`",
        ],
    ),
    entry(
        HealthCode::Panicked,
        Health::Ok,
        "A server or mount met a bug in dfs within the last hour",
        [
            "A bug in dfs.",
            "The process has restarted or continues, and requests were repeated.",
            "Report the bug, with the log of that process.",
        ],
    ),
    entry(
        HealthCode::OldAddress,
        Health::Ok,
        "A configuration names an address that a metadata or key server has left",
        [
            "`dfs meta move` or `dfs keys move` gave the server another address after this process was started.",
            "None now. If all addresses in that file are old, the process does not find the cluster at its next \
             start.",
            "Change the address in `/var/lib/dfs/NAME/node.toml` or `/etc/dfs/cluster.toml` on that machine.",
        ],
    ),
    entry(
        HealthCode::RemovedFilesOpen,
        Health::Ok,
        "A mount has had removed files open for over ten minutes",
        [
            "A program there keeps a file open that was removed, such as an old log file.",
            "The files take room until they are closed.",
            "`lsof +L1` on that machine shows the programs. Restart them, or end the mount's session: `dfs \
             session evict`.",
        ],
    ),
    entry(
        HealthCode::KeysUnavailable,
        Health::Failed,
        "No key server hands out keys",
        [
            "Fewer than two of three key servers run, those that run lack changes of the group, or none of \
             them can open the master key.",
            "Mounts go on with the keys that they have. A new mount, and the first use of another volume, wait \
             and then fail.",
            "Run `dfs keys status`. Start the key servers with `dfs machine start` on their machines. If all \
             wrappers are lost, two custodians run `dfs keys custodians recover`. If all servers are lost, use \
             `dfs keys restore` as `docs/guides/keys.md` describes.",
        ],
    ),
    entry(
        HealthCode::KeyServerDown,
        Health::Degraded,
        "A key server has not reported for five seconds, or runs outside its group",
        [
            "Its process or its machine is down, it cannot reach the metadata leader, or the other key \
             servers do not reach it at the address that they know.",
            "Nothing, while two of three run. Keys that are destroyed meanwhile stay on its disk until it is \
             back.",
            "Run `dfs machine start` on its machine, and read `journalctl -u dfs@keys-2`. If its address has \
             changed: `dfs keys move`. If the machine is lost: `dfs machine replace NAME`.",
        ],
    ),
    entry(
        HealthCode::KeyWrapperFailed,
        Health::Degraded,
        "A key server cannot use its HSM or other wrapper",
        [
            "The token is missing, the PIN is wrong, or OpenBao is sealed or unreachable.",
            "The server gets the master key from the others, and cannot open it alone after a restart. With two \
             such servers, no key can be destroyed.",
            "Repair the wrapper, or give the server an empty one. It tries again automatically.",
        ],
    ),
    entry(
        HealthCode::KeyServiceSoft,
        Health::Ok,
        "The master key is protected by a file",
        [
            "A key server has no `[node.wrapper]`, which is the default.",
            "Whoever reads that server's disk has the keys of all volumes. A destroyed key may survive in backups \
             of that disk, and in its unused blocks.",
            "Give each key server an HSM or OpenBao (docs/guides/keys.md), then run `dfs keys rotate --all`.",
        ],
    ),
    entry(
        HealthCode::NoCustodians,
        Health::Ok,
        "Only the HSMs can open the master key",
        [
            "Nobody has run `dfs keys custodians init`.",
            "If all HSMs are lost while no key server runs, no file can be read again.",
            "Run `dfs keys custodians init --to DIR`, and give the three shares to three people.",
        ],
    ),
    entry(
        HealthCode::CertExpires,
        Health::Degraded,
        "A certificate will expire",
        [
            "A storage node or a mount has failed to renew its certificate for a third of its term, usually 60 days. \
             It cannot reach the key servers, or they refuse it; its log says which.",
            "Nothing yet. When the certificate expires, every server refuses that machine.",
            "On that machine, `dfs cert status` shows when it expires, and `dfs cert renew` shows what is wrong.",
        ],
    ),
    entry(
        HealthCode::KeysLost,
        Health::Failed,
        "A volume has files whose key no key server has",
        [
            "The key servers were restored from a backup that is older than those files, or were started with \
             empty disks.",
            "Opening those files fails with `ENOKEY`. Other files, and new ones, are not affected. If the servers \
             have no key of the volume at all, nothing in it can be used until `dfs keys rotate` gives it a new \
             one.",
            "Restore a later backup with `dfs keys restore`. If there is none, `dfs verify PATH` names the files. \
             The finding ends when they are removed.",
        ],
    ),
    entry(
        HealthCode::KeyBackupStale,
        Health::Degraded,
        "No backup has the present keys",
        [
            "A rotation, a new volume or the daily change has begun a key version since the last backup, or a key \
             server cannot write its automatic backup.",
            "If all key servers are lost, so are the files that were made since. Rotations and shredding wait for \
             the next backup.",
            "Run `dfs keys backup FILE`. With `dfs keys backup --automatic DIR`, the key servers keep their \
             backups current.",
        ],
    ),
    entry(
        HealthCode::NoKeyBackup,
        Health::Ok,
        "The keys have no backup",
        [
            "Nobody has run `dfs keys backup`.",
            "If all key servers are lost, no file can be read again. Copies of their directories stop working at \
             the next rotation.",
            "Run `dfs keys backup --automatic DIR`, with a directory that outlasts the machines of the key \
             servers.",
        ],
    ),
    entry(
        HealthCode::NodeLockedOut,
        Health::Degraded,
        "A server runs, and the metadata leader refuses it",
        [
            "Its certificate has expired, is revoked or is of another authority, another machine has taken its \
             place, or it runs a version of dfs that does not fit. `dfs health detail` says which.",
            "The same as if the server were down. Its data is intact.",
            "Install the right version, or get a new certificate: `dfs node token 4=HOST:PORT`, and on the node's \
             machine `dfs join TOKEN /var/lib/dfs/storage-4`. Then run `systemctl restart dfs@storage-4`. Do not \
             give up its data.",
        ],
    ),
    entry(
        HealthCode::NotReported,
        Health::Degraded,
        "A server has not reported to the new metadata leader yet",
        [
            "The metadata servers have just elected a leader, or a storage node has just restarted.",
            "None. Until the server reports, its earlier findings stay, and new ones are unknown.",
            "Ask again. Within five seconds the server has reported, or counts as down.",
        ],
    ),
    entry(
        HealthCode::AuditShort,
        Health::Ok,
        "The audit trail holds fewer days than it should",
        [
            "The trail has reached its size, and its oldest record is younger than `dfs audit settings --days`.",
            "Older events cannot be searched, unless they were archived.",
            "Raise `dfs audit settings --keep`, or run `dfs audit archive` regularly and lower `--days`. `dfs \
             audit search` shows what fills the trail.",
        ],
    ),
    entry(
        HealthCode::ChainsNotSpread,
        Health::Degraded,
        "Chains have two members in one machine, rack or site",
        [
            "Machines or racks were added or named, the cluster was upgraded, or the nodes of the other domains \
             are down or full.",
            "The loss of that domain can stop these chains, and lose writes that were acknowledged at QUORUM.",
            "Wait: they move by themselves (`dfs resync status`). If none does, start the nodes of the other \
             domains, or give them room.",
        ],
    ),
    entry(
        HealthCode::FewMachines,
        Health::Ok,
        "Fewer than three machines have storage nodes",
        [
            "The cluster is new, or machines were drained.",
            "Chains are spread as far as possible, and still have two members on one machine.",
            "Add machines (`dfs machine add`).",
        ],
    ),
    entry(
        HealthCode::MachineDown,
        Health::Degraded,
        "No server of a machine answers",
        [
            "It has lost power or its network, or it is restarting.",
            "All its servers are down. Its chains move after ten minutes if another machine can take them without \
             getting two copies.",
            "Start it. If it is lost, run `dfs machine replace NAME`, and the join that it prints on a new machine.",
        ],
    ),
    entry(
        HealthCode::MachineNameShared,
        Health::Ok,
        "Several machines have one host name",
        [
            "They were made from one image, or were never named.",
            "None while their addresses stay. They count as `NAME@ADDRESS`.",
            "Give each its own host name, or set `machine` under `[node]`, and restart its servers.",
        ],
    ),
    entry(
        HealthCode::LinkSlow,
        Health::Degraded,
        "A link is broken, or slower than dfs supports",
        [
            "Two servers are over 250 ms apart or cut off from each other, or a mount is over 500 ms from a server.",
            "Elections and failovers may not end, and a mount loses its caches. From about 600 ms on, nothing \
             connects, and the other side counts as down.",
            "Repair the link, or move the server or the mount.",
        ],
    ),
    entry(
        HealthCode::FeedBehind,
        Health::Degraded,
        "A feed of changes is behind",
        [
            "Its `dfs feed run` has stopped, or its receiver is down or slow, for longer than `--max-lag`.",
            "Its receiver has old data. Once the audit trail drops unread records, their events are lost.",
            "Start `dfs feed run` again, and read its messages. `dfs audit settings --keep` gives it more time. \
             If nobody needs it: `dfs feed remove NAME`.",
        ],
    ),
    entry(
        HealthCode::SnapshotLate,
        Health::Degraded,
        "A scheduled snapshot is missing",
        [
            "A mount that writes to the volume does not pause, the volume has too many snapshots, or a metadata disk is full.",
            "What has changed since the last snapshot cannot be brought back.",
            "`dfs snapshot create PATH --wait 0` says why it fails.",
        ],
    ),
    entry(
        HealthCode::BackupOld,
        Health::Degraded,
        "The last backup is too old",
        [
            "`dfs backup create` has failed, or has not run, for longer than its `--max-age`.",
            "The loss of the cluster would take everything that has changed since.",
            "Run it by hand, and read its messages. If nobody needs it: `dfs backup stop PATH --to URL`.",
        ],
    ),
    entry(
        HealthCode::StandbyBehind,
        Health::Degraded,
        "The standby is behind",
        [
            "`dfs backup restore --follow` has stopped, is still at its first restore, or finds no new backups. Or the files differ from their backup, that is incomplete, or a held snapshot keeps a removed volume.",
            "A promotion would lose more than `--max-age` allows, or needs `--force`.",
            "Read its messages, and check the backups of the primary cluster: `dfs backup list URL`.",
        ],
    ),
    entry(
        HealthCode::GatewayDown,
        Health::Degraded,
        "A gateway does not report",
        [
            "Its process was killed, its machine is down, or it cannot reach the metadata leader.",
            "Its S3 clients get errors, unless a load balancer sends them to another gateway.",
            "Run `systemctl start dfs-gateway`, or read `journalctl -u dfs-gateway`. A gateway that stays away \
             is forgotten after ten minutes.",
        ],
    ),
    entry(
        HealthCode::MetaBanned,
        Health::Degraded,
        "A metadata server has contradicted itself",
        [
            "In Byzantine mode, it has signed two proposals or votes for one step. Somebody has its key, two processes run with its credentials, or its data directory was put back to an older copy.",
            "The others ignore it. All three of them are needed now, so the group tolerates no further fault.",
            "Look at the proof with `dfs meta evidence`. Stop the machine, find the cause, and give its place to another with `dfs machine replace NAME`.",
        ],
    ),
    entry(
        HealthCode::NodeOutvoted,
        Health::Degraded,
        "A storage node has returned wrong blocks",
        [
            "Twice in a row, it answered a read with old or missing blocks, while two other members of the chain agreed.",
            "The reader got the right bytes. The node's copies cannot be relied on.",
            "The node repairs that chunk if its store is at fault, and `dfs scrub errors` lists it. Otherwise copy its chains to other nodes with `dfs node drain`. Examine the machine. The finding ends an hour after the last report.",
        ],
    ),
    entry(
        HealthCode::ChangesLost,
        Health::Ok,
        "A mount has lost a change that it had acknowledged, within the last hour",
        [
            "The mount was paused or cut off while others changed the file or its permissions, or its chains took no writes.",
            "The change was not synced yet. The next `fsync` or `close` of the file gives an error.",
            "The mount's log names each change. Check those files, and write them again.",
        ],
    ),
    entry(
        HealthCode::MachineEssential,
        Health::Degraded,
        "The loss of one machine would stop the cluster",
        [
            "It has two metadata or key servers, or fewer than three machines have disks.",
            "Everything works while that machine runs.",
            "Let another machine join: `dfs machine add`. One that has only disks can join again with `--no-disk`, \
             and takes the servers.",
        ],
    ),
    entry(
        HealthCode::StorageNearlyFull,
        Health::Ok,
        "The disk of a storage node is over 85 % full",
        [
            "The files of the cluster, or of other programs on that disk, have grown.",
            "None yet. When it is full, writes fail.",
            "Remove files, or add disks (`dfs machine add`).",
        ],
    ),
    entry(
        HealthCode::UpgradeOpen,
        Health::Ok,
        "An upgrade is not finalized",
        [
            "This program is of a later release than the cluster's protocol.",
            "New features wait, and you can still go back. This code is not in the history.",
            "Upgrade what `dfs upgrade status` lists, then run `dfs upgrade finalize`.",
        ],
    ),
    entry(
        HealthCode::MetaFrozen,
        Health::Failed,
        "The metadata is frozen for a conversion",
        [
            "`dfs meta convert` has run, and the servers have not restarted in the other mode.",
            "Nothing can be changed.",
            "Finish the conversion, as `docs/guides/byzantine.md` describes.",
        ],
    ),
    entry(
        HealthCode::LimitNear,
        Health::Ok,
        "A table of the cluster is over 80 % full",
        [
            "The cluster has many snapshots, schedules, bases of clones, backups, feeds, roles and groups, revoked names, rate limits, trusted hosts, versions of keys, or volumes that record opens. Or schedules keep so many snapshots that the table will be nearly full.",
            "At the limit, new ones are refused. Clones become copies, schedules make no more snapshots, and key backups fail.",
            "Remove those that are not needed, and let schedules keep fewer. `dfs keys rotate` leaves a volume one version. Give rate limits to roles, and disable users instead of revoking their certificates. `docs/reference/limits.md` has all limits.",
        ],
    ),
    entry(
        HealthCode::ClassShort,
        Health::Degraded,
        "A class in use lacks disks or room",
        [
            "Less than 15 % of its space is free, or it has fewer than three disks, or its erasure-coded files have fewer than six machines.",
            "When it is full, writes to it fail although other classes have room. With too few disks or machines, what is lost cannot be rebuilt.",
            "Add disks and give them the class (`dfs class assign`), or move files to another class (`dfs tier move`).",
        ],
    ),
    entry(
        HealthCode::TieringStalled,
        Health::Degraded,
        "Files are not moved as the tiering rules say",
        [
            "There are rules, and no mover has reported for a minute, or its last pass could not move some files.",
            "The files stay where they are, so a fast class fills up. Nothing is lost.",
            "Run `dfs tier run` on a host, for example with `systemctl enable --now dfs-tier`. `dfs tier status` shows the last error.",
        ],
    ),
];
