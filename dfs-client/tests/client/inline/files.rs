//! In each round, one mount commits a file, a second opens it for reading, and a third changes it.
//! Often a fourth has begun to move it before, and dies or continues afterwards. Changes follow
//! each other and are synced, so the model knows every byte.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_client::{OpenMode, SyncScope};
use dfs_common::inline::{INLINE_DEFAULT_BYTES, Placement};
use dfs_common::wire::namespace::{Attributes, SetAttributes};
use dfs_common::{FileHandleId, ValidName};

use super::mount::{MARK, Mount, Phase, ROOT};
use super::{Event, Verdict, World};
use crate::harness::dice::Dice;

const ROUNDS: usize = 6;
const NAMES: [&str; 3] = ["a", "b", "c"];
const LIMIT: usize = INLINE_DEFAULT_BYTES as usize;

/// The later ones leave more behind, so they count twice.
const PHASES: [Phase; 6] = [
    Phase::Place(Placement::Moving),
    Phase::ReadRow,
    Phase::WriteBlock,
    Phase::WriteBlock,
    Phase::Place(Placement::Chains),
    Phase::Place(Placement::Chains),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Edit {
    /// At this offset.
    Write(usize),
    Append,
    /// Opens with `O_TRUNC` and writes beyond the first block, where a late copy would show.
    Rewrite,
    /// Without an open for writing.
    SetLength(usize),
}

pub(super) fn is_inline(attributes: &Attributes) -> bool {
    attributes.file.as_ref().is_some_and(|it| it.placement.is_in_metadata())
}

fn compare(who: &str, found: &[u8], wanted: &[u8]) -> Verdict {
    if found == wanted {
        return Ok(());
    }
    let equal = found.iter().zip(wanted).take_while(|(a, b)| a == b).count();
    Err(format!(
        "{who} reads {} bytes of {}, and the first {equal} are right",
        found.len(),
        wanted.len()
    )
    .into())
}

pub(super) async fn read(mount: &Mount, handle: FileHandleId, size: usize) -> Verdict<Vec<u8>> {
    Ok(Box::pin(mount.client().read(handle, 0, size as u32)).await?.to_vec())
}

struct Round<'a> {
    world: &'a World,
    dice: Dice,
    name: &'static str,
    content: Vec<u8>,
    is_removed: bool,
}

impl Round<'_> {
    fn draw_bytes(&mut self, length: usize) -> Vec<u8> {
        let text = format!("{:x}{MARK}", self.dice.next());
        text.bytes().cycle().take(length).collect()
    }

    async fn commit(&mut self, author: &Mount) -> Verdict {
        let length = *self
            .dice
            .pick(&[0, 1, 40, 40, 300, 300, 700, LIMIT, LIMIT, LIMIT + 1, 9_000]);
        self.content = self.draw_bytes(length);
        self.world.cluster.log(|| format!("{} gets {length} bytes", self.name));
        author.disturb(&mut self.dice);
        let mut transaction = author.begin();
        if self.dice.one_in(2) {
            transaction.lock(&[self.name]).await?;
        }
        transaction.write(self.name, self.content.clone()).await?;
        transaction.commit().await?;
        Ok(())
    }

    async fn edit(&mut self, writer: &Mount, edit: Edit) -> Verdict {
        self.world.cluster.log(|| format!("{}: {edit:?}", self.name));
        let mode = OpenMode {
            read: true,
            write: !matches!(edit, Edit::SetLength(_)),
            append: edit == Edit::Append,
            truncate: edit == Edit::Rewrite,
            ..OpenMode::default()
        };
        let (client, handle) = (writer.client(), writer.open(self.name, mode).await?);
        let at = match edit {
            Edit::Write(at) | Edit::SetLength(at) => at,
            Edit::Append => self.content.len(),
            Edit::Rewrite => {
                self.content.clear();
                5_000
            }
        };
        if mode.write {
            let bytes = self.draw_bytes(30);
            let end = at + bytes.len();
            self.content.resize(self.content.len().max(end), 0);
            self.content[at..end].copy_from_slice(&bytes);
            client.write(handle, at as u64, bytes.into()).await?;
        } else {
            self.content.resize(at, 0);
            let inode = writer.lookup(self.name).await?.inode;
            client
                .set_attributes(ROOT, inode, SetAttributes::default(), Some(at as u64), None)
                .await?;
        }
        client.fsync(handle, SyncScope::All).await?;
        client.flush(handle).await?;
        client.release(handle)?;
        Ok(())
    }

    async fn change(&mut self, writer: &Mount) -> Verdict {
        writer.disturb(&mut self.dice);
        let at = *self.dice.pick(&[0, 0, 7, 500, 6_000]);
        match self.dice.below(10) {
            0 => {}
            1 | 2 => {
                self.is_removed = true;
                writer.unlink(&ValidName::new(self.name).unwrap()).await?;
                // A purge that ignored the reader would have time.
                tokio::time::sleep(Duration::from_millis(self.dice.below(2_000))).await;
            }
            3 | 4 => writer.move_to_chain(self.name).await?,
            _ => {
                let edits = [
                    Edit::Write(0),
                    Edit::Write(at),
                    Edit::Append,
                    Edit::Rewrite,
                    Edit::SetLength(at),
                ];
                let edit = *self.dice.pick(&edits);
                Box::pin(self.edit(writer, edit)).await?;
            }
        }
        if self.world.cuts_power && !self.dice.one_in(3) {
            self.world.cut_power().await;
        }
        Ok(())
    }

    async fn change_during_move(&mut self, writer: &Mount) -> Verdict {
        let (mover, phase) = (
            Mount::connect(self.world, &mut self.dice).await?,
            *self.dice.pick(&PHASES),
        );
        self.world
            .cluster
            .log(|| format!("the move of {} stops before {phase:?}", self.name));
        mover.hold_back(Some(phase));
        let mut moving = Box::pin(mover.move_to_chain(self.name));
        tokio::select! {
            biased;
            () = mover.wait_until_held_back() => {}
            outcome = &mut moving => return Err(format!("a move ends before {phase:?}: {outcome:?}").into()),
        }
        if self.dice.one_in(2) {
            self.world.note(Event::AbandonedMove);
            mover.kill(self.world).await?;
            return Box::pin(self.change(writer)).await;
        }
        self.world.note(Event::StalledMove);
        let changing = Box::pin(async {
            let changed = Box::pin(self.change(writer)).await;
            mover.hold_back(None);
            changed
        });
        futures_util::future::try_join(moving, changing).await?;
        mover.close().await
    }

    async fn play(&mut self, [author, reader, writer]: [&Mount; 3]) -> Verdict {
        Box::pin(self.commit(author)).await?;
        let before = reader.lookup(self.name).await?;
        let was_inline = is_inline(&before);
        self.world.note(if was_inline {
            Event::InlineFile
        } else {
            Event::StagedFile
        });
        let mode = OpenMode {
            read: true,
            direct: self.dice.one_in(4),
            ..OpenMode::default()
        };
        let handle = reader.open(self.name, mode).await?;
        if was_inline && !self.dice.one_in(3) {
            Box::pin(self.change_during_move(writer)).await?;
        } else {
            Box::pin(self.change(writer)).await?;
        }
        if was_inline {
            // The reader has nothing cached, and has not heard of the move.
            let size = self.content.len().min(before.length_bytes as usize);
            compare(
                "a reader of the row",
                &read(reader, handle, size).await?,
                &self.content[..size],
            )?;
        }
        let after = reader.client().attributes(before.inode).await?;
        if was_inline && !is_inline(&after) {
            self.world.note(Event::Move);
        }
        compare(
            "an earlier reader",
            &read(reader, handle, 1 << 16).await?,
            &self.content,
        )?;
        reader.client().release(handle)?;
        Ok(())
    }
}

async fn check_all(mount: &Mount, model: &BTreeMap<&str, Vec<u8>>, dice: &mut Dice) -> Verdict {
    let mut transaction = mount.begin();
    if dice.one_in(2) {
        transaction.lock(&NAMES).await?;
    }
    for name in NAMES {
        if let Some(wanted) = model.get(name) {
            compare(
                &format!("a transaction on {name}"),
                &Box::pin(transaction.read(name)).await?,
                wanted,
            )?;
        } else if transaction.try_exists(name).await? {
            return Err(format!("{name} is back").into());
        }
    }
    Ok(())
}

pub(super) async fn run(world: &World, mut dice: Dice) -> Verdict {
    let (mut mounts, mut model) = (Vec::new(), BTreeMap::new());
    for _ in 0..3 {
        mounts.push(Mount::connect(world, &mut dice).await?);
    }
    for _ in 0..ROUNDS {
        let mut round = Round {
            world,
            dice: dice.fork(),
            name: NAMES[dice.below(NAMES.len() as u64) as usize],
            content: Vec::new(),
            is_removed: false,
        };
        // One mount may have several roles.
        let roles = [dice.pick(&mounts), dice.pick(&mounts), dice.pick(&mounts)];
        Box::pin(round.play(roles)).await?;
        if round.is_removed {
            model.remove(round.name);
        } else {
            model.insert(round.name, round.content);
        }
        let checker = dice.pick(&mounts);
        Box::pin(check_all(checker, &model, &mut dice)).await?;
    }
    for mount in &mounts {
        mount.close().await?;
    }
    Ok(())
}
