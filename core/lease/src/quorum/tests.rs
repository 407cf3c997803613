use dfs_common::HoldEpoch;
use dfs_common::wire::lease::{GrantOrder, WriteRecall};
use dfs_common::wire::snapshots::PauseId;

use super::*;

const SESSION: SessionId = SessionId(7);
const FILE: InodeId = InodeId(9);
const WAIT_MS: u32 = 250;

const fn run_of(server: usize) -> LeaseRun {
    LeaseRun {
        term: 10 + server as u64,
        number: 1,
    }
}

fn renewal(server: usize) -> Recalls {
    Recalls {
        run: run_of(server),
        renews_holds: true,
        ..Recalls::default()
    }
}

/// A mount, and the requests that wait at its servers.
struct Mount {
    leases: LeaseQuorum,
    now_ms: u64,
    last: Recalls,
    writing: Vec<InodeId>,
    waiting: [Option<Poll>; MEMBERS],
}

impl Mount {
    /// With four members.
    fn new() -> Self {
        let mut this = Self {
            leases: LeaseQuorum::default(),
            now_ms: 1,
            last: Recalls::default(),
            writing: Vec::new(),
            waiting: Default::default(),
        };
        this.ask();
        this.answer().unwrap();
        for _ in 0..2 {
            (0..MEMBERS).for_each(|server| this.hear(server, renewal(server)));
            this.answer();
        }
        this
    }

    fn ask(&mut self) {
        self.leases.ask(&RecallQuestion {
            session: SESSION,
            run: self.last.run,
            done: self.last.number,
            wait_ms: WAIT_MS,
            writing: self.writing.clone(),
            last_grant: GrantOrder::default(),
            holds: Some(HoldEpoch(1)),
        });
    }

    /// Gives the mount its answer, if there is one, and lets it ask again.
    fn answer(&mut self) -> Option<Renewal> {
        let answer = self.leases.answer(self.now_ms).map(|(recalls, renewal)| {
            self.last = recalls;
            self.ask();
            renewal
        });
        self.now_ms += 50;
        for poll in self.leases.polls(self.now_ms, WAIT_MS) {
            let server = poll.server;
            self.waiting[server] = Some(poll);
        }
        answer
    }

    fn hear(&mut self, server: usize, recalls: Recalls) {
        self.leases
            .hear(self.now_ms, &self.waiting[server].take().unwrap(), Some(recalls));
    }

    fn fail(&mut self, server: usize) {
        self.leases
            .hear(self.now_ms, &self.waiting[server].take().unwrap(), None);
    }

    fn begin_write(&mut self, servers: &[usize]) -> (WriteAttempt, Option<WriteGrant>) {
        let request = WriteLeaseRequest {
            session: SESSION,
            run: self.last.run,
            wanted: vec![FILE],
            returned: Vec::new(),
        };
        let (attempt, mut last) = (self.leases.begin_write(&request).unwrap(), None);
        for &server in servers {
            let grant = WriteGrant {
                number: GrantNumber(5),
                after_silence: false,
                present: Vec::new(),
                open_elsewhere: Vec::new(),
            };
            last = self.leases.granted((server, run_of(server)), &attempt, grant);
        }
        (attempt, last)
    }

    fn returned_to(&mut self) -> Vec<usize> {
        self.leases
            .take_notices()
            .into_iter()
            .map(|(server, _)| server)
            .collect()
    }
}

fn write_recall(server: usize) -> Recalls {
    Recalls {
        write_leases: vec![WriteRecall {
            inode: FILE,
            grant: GrantNumber(5),
            to_write: true,
        }],
        ..renewal(server)
    }
}

#[test]
fn leases_last_no_longer_than_any_member_renews_them() {
    let mut mount = Mount::new();
    let (run, mut renewed) = (mount.last.run, Vec::new());
    while mount.last.run == run {
        (0..QUORUM).for_each(|server| mount.hear(server, renewal(server)));
        renewed.push(mount.answer().unwrap().leases_ms);
    }
    let after = renewed.pop().unwrap();
    assert!(
        renewed.len() > 3 && renewed.iter().all(|&it| it == renewed[0] && it < after),
        "{renewed:?}"
    );
    assert!(mount.now_ms < renewed[0].unwrap() + dfs_common::wire::lease::LEASE_MS);
    let grant = |server| {
        mount.leases.translate(
            server,
            Grant {
                run: run_of(server),
                except: Vec::new(),
            },
        )
    };
    assert_eq!((grant(0).map(|it| it.run), grant(3)), (Some(mount.last.run), None));
}

#[test]
fn two_servers_renew_nothing() {
    let mut mount = Mount::new();
    mount.fail(0);
    mount.fail(1);
    mount.hear(
        2,
        Recalls {
            inodes: vec![FILE],
            ..renewal(2)
        },
    );
    mount.answer();
    assert_eq!(
        mount.answer(),
        Some(Renewal {
            leases_ms: None,
            holds_ms: None
        })
    );
    assert_eq!(mount.last.inodes, [FILE]);
}

#[test]
fn a_recall_is_confirmed_only_after_the_mount_has_carried_it_out() {
    let mut mount = Mount::new();
    mount.hear(
        1,
        Recalls {
            inodes: vec![FILE],
            number: 4,
            ..renewal(1)
        },
    );
    assert!(mount.leases.polls(mount.now_ms + 100, WAIT_MS).is_empty());
    mount.answer();
    assert_eq!(mount.waiting[1].as_ref().unwrap().question.done, 4);
}

#[test]
fn one_server_neither_pauses_the_mount_nor_ends_its_holds() {
    let mut mount = Mount::new();
    let stop = |server| Recalls {
        pause: Some(PauseId { term: 1, number: 3 }),
        is_read_only: true,
        renews_holds: false,
        ..renewal(server)
    };
    for (server, is_followed) in [(0, false), (1, true)] {
        mount.hear(server, stop(server));
        mount.answer();
        assert_eq!(
            [
                mount.last.pause.is_some(),
                mount.last.is_read_only,
                !mount.last.renews_holds
            ],
            [is_followed; 3]
        );
    }
}

#[test]
fn half_a_write_lease_is_given_back_when_a_rival_waits() {
    let mut mount = Mount::new();
    let (attempt, _) = mount.begin_write(&[0, 1]);
    mount.hear(0, write_recall(0));
    mount.answer();
    assert!(mount.last.write_leases.is_empty() && mount.returned_to().is_empty());
    assert!(mount.leases.is_contested(mount.now_ms + 10, &attempt));
    assert!(!mount.leases.end_write(&attempt, None));
    assert_eq!(mount.returned_to(), [0, 1]);
}

#[test]
fn a_write_lease_outlives_a_member_and_is_recalled_if_two_granters_are_left() {
    for (granters, recalls) in [(&[0, 1, 2, 3][..], 0), (&[0, 1, 2], 1)] {
        let mut mount = Mount::new();
        let (attempt, grant) = mount.begin_write(granters);
        assert!(mount.leases.end_write(&attempt, grant.as_ref()));
        mount.writing = vec![FILE];
        mount.fail(0);
        mount.answer();
        mount.answer();
        assert_eq!((mount.last.kept, mount.last.write_leases.len()), (true, recalls));
        assert_eq!(mount.returned_to(), [0_usize; 0]);
    }
}
