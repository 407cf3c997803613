//! Programs whose results are known, and those that the generator cannot make.

use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{ErrorCode, HealthCode};
use dfs_namespace::store::Rows;
use tokio::time::Instant;

use super::program::Edit::{Access, Group, Mode, Owner, PosixList};
use super::program::Step::{self, *};
use super::run::Run;
use super::site::{Holds, KINDS, Kind, OTHER_GID, OTHER_UID, Setting};
use crate::harness::group::ADMIN;
use crate::harness::wire::Cable;

const DIRECTORY: Step = Mkdir((0, 'd'), 0o755);
const FILE: Step = Create((0, 'f'), 0o666);

async fn succeed(run: &mut Run, steps: &[Step]) {
    for &step in steps {
        assert_eq!(run.take(step).await, Ok(()), "{step:?} of a {:?}", run.site.kind);
    }
}

async fn after(setting: Setting, steps: &[Step]) -> Run {
    let mut run = Run::start(setting, Holds::Granted).await;
    succeed(&mut run, steps).await;
    run
}

async fn refusal(run: &mut Run, step: Step) -> ErrorCode {
    let began = Instant::now();
    let code = run.take(step).await.unwrap_err().code;
    assert!(
        began.elapsed() < Duration::from_secs(1),
        "{step:?}: {:?}",
        began.elapsed()
    );
    code
}

#[tokio::test(start_paused = true)]
async fn buffered_bytes_do_not_move_into_a_full_quota() {
    for kind in KINDS {
        let mut setting = Setting::unlimited(kind);
        setting.of_other_group.bytes = Some(1_000);
        let mut run = after(setting, &[DIRECTORY, FILE, Append(0, 1_001)]).await;
        assert_eq!(
            refusal(&mut run, Edit(0, Group(OTHER_GID))).await,
            ErrorCode::QuotaExceeded
        );
        succeed(&mut run, &[Truncate(0, 1_000), Edit(0, Group(OTHER_GID))]).await;
        assert_eq!(refusal(&mut run, Append(0, 1)).await, ErrorCode::QuotaExceeded);
        run.finish().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_room_of_a_removed_file_is_there_for_the_next_call() {
    for kind in KINDS {
        let mut setting = Setting::unlimited(kind);
        setting.volume.bytes = Some(1_000);
        after(setting, &[FILE, Append(0, 1_000), Close(0), Remove(0)].repeat(5)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_reaches_a_file_through_any_of_its_names() {
    let linked = [DIRECTORY, FILE, Append(0, 9), Link(0, (1, 'g')), Append(0, 9), Close(0)];
    let mut run = after(Setting::unlimited(Kind::Token), &linked).await;
    succeed(&mut run, &[Remove(1), Remove(1), Wait(3_000), Open(0), Append(0, 9)]).await;
    run.finish().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn until_the_upgrade_is_finalized_a_token_gives_no_file_a_second_name() {
    let setting = Setting {
        protocol: 36,
        ..Setting::unlimited(Kind::Token)
    };
    let mut run = after(setting, &[DIRECTORY, CreateUnnamed(0), LinkOpen(0, (0, 'f'))]).await;
    assert_eq!(refusal(&mut run, Link(0, (0, 'g'))).await, ErrorCode::NotPermitted);
    succeed(&mut run, &[Append(0, 9)]).await;
    run.finish().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_open_file_outlives_its_directories_which_leave_no_rows() {
    for (kind, has_trash) in KINDS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let others = [DIRECTORY, DIRECTORY, FILE, Append(0, 9), FarEdit(0, Owner(7))];
        let mut run = after(
            Setting {
                has_trash,
                ..Setting::unlimited(kind)
            },
            &others,
        )
        .await;
        succeed(&mut run, &[Remove(0), Remove(0), Remove(0), EmptyTrash, Wait(5_000)]).await;
        succeed(
            &mut run,
            &[Append(0, 9), Fsync(0), Truncate(0, 3), Close(0), Wait(5_000)],
        )
        .await;
        assert_eq!(run.site.cluster.state.store().scan(b"D", b"E", 9).unwrap(), []);
        run.finish().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn writes_before_a_lockout_stay_and_later_ones_fail() {
    for how in [Mode(0o600), PosixList(6), Access("everyone=none")] {
        // The look turns the hold of the file into a write lease.
        for (before, lockout) in [Wait(0), FarLook(0)]
            .into_iter()
            .flat_map(|it| [(it, Edit(2, how)), (it, FarEdit(2, how))])
        {
            let steps = [DIRECTORY, DIRECTORY, DIRECTORY, FILE, before, Append(0, 9), lockout];
            let mut run = after(Setting::unlimited(Kind::User), &steps).await;
            for step in [Append(0, 9), DIRECTORY] {
                assert_eq!(refusal(&mut run, step).await, ErrorCode::AccessDenied, "{steps:?}");
            }
            run.finish().await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_permission_has_ended_meanwhile_fails_and_health_shows_it() {
    for cable in [Cable::Group, Cable::Both] {
        let steps = [FILE, FarEdit(0, Owner(OTHER_UID)), Append(0, 9)];
        let mut run = after(Setting::unlimited(Kind::User), &steps).await;
        run.site.link.end.0.cut(cable, 3_000);
        succeed(&mut run, &[FarEdit(0, Mode(0o444)), Wait(6_000)]).await;
        assert_eq!(refusal(&mut run, Fsync(0)).await, ErrorCode::AccessDenied);
        succeed(&mut run, &[FarEdit(0, Mode(0o666)), Fsync(0)]).await;
        let file = run
            .site
            .far
            .lookup(run.site.top, &dfs_common::ValidName::new("f").unwrap())
            .await;
        assert_eq!(file.unwrap().length_bytes, 0);
        let Ok(MetaResponse::Status(status)) = run.site.cluster.meta(ADMIN, MetaRequest::Status).await else {
            panic!("no status");
        };
        assert_eq!(status.unconfirmed[0].code, HealthCode::ChangesLost);
    }
}

#[tokio::test(start_paused = true)]
async fn a_user_is_told_at_once_when_a_path_gets_too_deep() {
    let mut run = after(Setting::unlimited(Kind::User), &vec![DIRECTORY; 1_024]).await;
    assert_eq!(refusal(&mut run, DIRECTORY).await, ErrorCode::AccessDenied);
    run.site.near.sync_all().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn on_a_full_metadata_disk_answered_links_stay_and_no_program_takes_over() {
    let mut run = after(Setting::unlimited(Kind::User), &[DIRECTORY, FILE, Wait(50)]).await;
    run.site.cluster.service.fill_disk();
    succeed(&mut run, &[Link(0, (0, 'g')), Wait(2_000)]).await;
    assert_eq!(refusal(&mut run, Link(0, (0, 'h'))).await, ErrorCode::NoSpace);
    run.finish().await.unwrap();
    assert_eq!(run.site.near.rehearse().await.unwrap_err().code, ErrorCode::NoSpace);
}

/// The mount is cut off before it reports the file, and the other mount takes its name.
async fn with_unreported_file() -> (Run, impl Fn() -> bool) {
    let mut run = after(
        Setting {
            list: None,
            ..Setting::unlimited(Kind::Host)
        },
        &[Create((0, 'o'), 0o644), Append(0, 9), Close(0)],
    )
    .await;
    succeed(&mut run, &[DIRECTORY, Symlink((0, 's')), Wait(50)]).await;
    run.site.link.end.0.cut(Cable::Group, 4_000);
    succeed(&mut run, &[FILE, Append(0, 9), Close(0)]).await;
    let (site, name) = (&run.site, |text| dfs_common::ValidName::new(text).unwrap());
    let directory = site.near.lookup(site.top, &name("d")).await.unwrap().inode;
    let data = site
        .near
        .lookup(directory, &name("f"))
        .await
        .unwrap()
        .file
        .unwrap()
        .data;
    site.far
        .mkdir(super::site::ROOT, directory, &name("f"), 0o755)
        .await
        .unwrap();
    let cluster = site.cluster.clone();
    (run, move || {
        cluster
            .inner()
            .chains
            .values()
            .any(|it| it.file_end(data, dfs_common::ChunkIndex(0)).is_some())
    })
}

#[tokio::test(start_paused = true)]
async fn the_chunks_of_a_file_that_the_group_never_got_are_removed() {
    for dies in [false, true] {
        let (mut run, has_chunks) = with_unreported_file().await;
        if dies {
            run.site.link.end.0.kill().await;
        }
        assert!(has_chunks());
        succeed(&mut run, &[Wait(200_000)]).await;
        assert!(!has_chunks(), "{dies}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_refused_copy_the_removal_of_its_original_fails() {
    let (mut run, _) = with_unreported_file().await;
    succeed(&mut run, &[Wait(15_000)]).await;
    for _ in 0..2 {
        assert!(
            run.take(Remove(3))
                .await
                .unwrap_err()
                .to_string()
                .contains("then refused it")
        );
    }
    succeed(&mut run, &[Wait(3_000), Remove(3)]).await;
}
