//! What the handlers know of the kernel's handles, for the program that replaces this one.

use std::fs::File;
use std::sync::{Arc, Weak};

use super::Handlers;
use crate::callers::{self, UNSEEN};
use crate::handover::{HandlersState, Handover};
use crate::recovery::{self, Recovery};
use crate::{notifications, resumed};

impl Handlers {
    /// Whether the only requests in progress are calls for locks that have been suspended.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.requests.in_progress() == self.pause.suspended().len()
    }

    pub(crate) fn state(&self) -> HandlersState {
        let (next_directory, directories) = self.answers.directories.handles();
        let (with_set_id, appending) = self.answers.privileged.all();
        HandlersState {
            next_directory,
            directories,
            directory_attributes: self.answers.directories.last_attributes(),
            with_set_id,
            appending,
            wal_indexes: self.answers.wal.all(),
            lock_calls: self.pause.suspended(),
        }
    }

    /// Must precede the first request.
    pub(crate) fn restore(&self, handover: &Handover) {
        let (answers, state) = (&self.answers, &handover.handlers);
        let directories = &answers.directories;
        state.directory_attributes.iter().for_each(|it| directories.note(it));
        directories.restore(&self.client, state.next_directory, &state.directories);
        answers.privileged.restore(&state.with_set_id, &state.appending);
        answers.wal.restore(&state.wal_indexes);
        for (inode, handles) in handover.client.files() {
            for &(handle, _) in handles.iter().filter(|(_, mode)| mode.read || !mode.append) {
                answers.kernel.files.open(inode).keep(handle);
            }
            let length_bytes = self.client.open_length(inode);
            if let Some((file, length_bytes)) = answers.kernel.files.get(inode).zip(length_bytes) {
                file.inherit(length_bytes);
            }
        }
    }

    /// Like [`Self::restore`], after a process that has left nothing.
    pub(crate) fn recover(&self, recovery: &Recovery) {
        let first = recovery::first_handle();
        self.answers.directories.restore(&self.client, first, &[]);
        self.requests.within(|| self.client.succeed(recovery.session, first));
    }

    /// Takes up the calls that wait for locks, and the kernel's pages.
    pub(crate) fn go_on(&self, handover: &Handover, device: &Arc<File>) {
        let mut calls = handover.handlers.lock_calls.clone();
        for call in &mut calls {
            (call.thread, call.owner.2) = (callers::checked(call.thread), callers::checked(call.owner.2));
        }
        // Only FUSE_INTERRUPT tells of an unseen caller's signals, and fuser passes that on only
        // for the requests that it has read.
        if calls.iter().any(|call| call.thread == UNSEEN) && notifications::resend(device) {
            calls.clear();
        }
        for call in calls {
            let device = Arc::downgrade(device);
            self.serve_lock(call, move |outcome| {
                if let Some(device) = Weak::upgrade(&device) {
                    resumed::answer(&device, call.unique, outcome);
                }
            });
        }
        let client = self.client.clone();
        let inodes = handover.client.files().map(|(inode, _)| inode).collect();
        self.requests
            .within(|| dfs_tasks::spawn(async move { client.take_over_pages(inodes).await }));
    }
}
