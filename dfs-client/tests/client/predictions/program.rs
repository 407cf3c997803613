//! Steps of a program, and their generator. A number picks one of the directories, names or open
//! files that exist at that moment, the newest with 0. So any part of a program is a program too.

use super::site::{GID, OTHER_GID, OTHER_UID, UID};
use crate::harness::dice::Dice;

pub(super) type Pick = usize;

/// A directory, and a name in it.
pub(super) type Place = (Pick, char);

#[derive(Clone, Copy, Debug)]
pub(super) enum Edit {
    Mode(u32),
    Group(u32),
    Owner(u32),
    Times,
    Access(&'static str),
    /// A POSIX list with these bits for the owner.
    PosixList(u8),
    Attribute,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Mkdir(Place, u32),
    Create(Place, u32),
    Symlink(Place),
    Link(Pick, Place),
    Rename(Pick, Place),
    Exchange(Pick, Pick),
    Remove(Pick),
    /// With `O_TMPFILE`, in this directory.
    CreateUnnamed(Pick),
    LinkOpen(Pick, Place),
    EditOpen(Pick, Edit),
    Open(Pick),
    Append(Pick, u64),
    Write(Pick, u64, u64),
    Truncate(Pick, u64),
    Fsync(Pick),
    Close(Pick),
    Edit(Pick, Edit),
    /// By root on another mount.
    FarEdit(Pick, Edit),
    FarRename(Pick, Place),
    FarRemove(Pick),
    FarLook(Pick),
    EmptyTrash,
    Wait(u64),
}

fn edit(dice: &mut Dice) -> Edit {
    match dice.below(12) {
        0..=2 => Edit::Mode(*dice.pick(&[0o755, 0o700, 0o600, 0o555, 0o2777, 0o1777, 0o666])),
        3..=6 => Edit::Group(*dice.pick(&[GID, OTHER_GID, OTHER_GID])),
        7 => Edit::Owner(*dice.pick(&[UID, OTHER_UID])),
        8 => Edit::Times,
        9 => Edit::Access(dice.pick::<&str>(&[
            "everyone=all",
            "everyone=read,write",
            "everyone=read,share",
            "everyone=none",
        ])),
        10 => Edit::PosixList(*dice.pick(&[7, 6, 5])),
        _ => Edit::Attribute,
    }
}

fn step(dice: &mut Dice) -> Step {
    let mut pick = || if dice.one_in(2) { 0 } else { dice.below(8) as Pick };
    let (one, directory) = (pick(), pick());
    let (place, bytes) = ((directory, *dice.pick(&['a', 'b', 'c', 'd'])), dice.between(1, 5_000));
    match dice.below(46) {
        0..=2 => Step::Mkdir(place, *dice.pick(&[0o755, 0o755, 0o777, 0o1777, 0o500])),
        3..=9 => Step::Create(place, *dice.pick(&[0o644, 0o666, 0o400])),
        10 => Step::Symlink(place),
        11 | 12 => Step::Link(one, place),
        13..=15 => Step::Rename(one, place),
        16..=18 => Step::Remove(one),
        19 => Step::Open(one),
        20..=25 => Step::Append(one, bytes),
        26 => Step::Write(one, dice.below(6_000), bytes),
        27 => Step::Truncate(one, bytes),
        28 | 29 => Step::Fsync(one),
        30 | 31 => Step::Close(one),
        32..=36 => Step::Edit(one, edit(dice)),
        37 => Step::FarEdit(one, edit(dice)),
        38 => Step::FarLook(one),
        39 => Step::Exchange(one, directory),
        40 => Step::CreateUnnamed(directory),
        41 => Step::LinkOpen(one, place),
        42 => Step::EditOpen(one, edit(dice)),
        43 => Step::FarRename(one, place),
        44 => Step::FarRemove(one),
        _ if bytes % 2 == 0 => Step::EmptyTrash,
        _ => Step::Wait(*dice.pick(&[3, 40, 400])),
    }
}

pub(super) fn random(seed: u64) -> Vec<Step> {
    let mut dice = Dice::new(seed);
    let rest = (0..dice.between(10, 40)).map(|_| step(&mut dice));
    std::iter::once(Step::Mkdir((0, 'a'), 0o755)).chain(rest).collect()
}
