//! The metrics that a mount reports about itself.

use std::sync::Arc;

use dfs_metrics::{Reading, Readings};

use super::Client;
use crate::mount::Mount;

impl Client {
    /// Reads what this mount knows about itself, until it is closed.
    pub fn readings(&self) -> impl Fn(&mut Readings) + Send + Sync + use<> {
        let mount = Arc::downgrade(self.mount());
        move |readings| {
            if let Some(mount) = mount.upgrade() {
                read(&mount, readings);
            }
        }
    }
}

fn read(mount: &Mount, readings: &mut Readings) {
    let buffered = mount
        .bounds
        .dirty_bytes
        .saturating_sub(mount.dirty_room.available_permits());
    let open = mount.files.lock().open.len();
    readings.set(Reading::HasSession, f64::from(u8::from(mount.session.is_leased())));
    readings.set(Reading::LostChanges, mount.session.losses.count() as f64);
    readings.set(Reading::OpenFiles, open as f64);
    readings.set(Reading::BufferedBytes, buffered as f64);
}
