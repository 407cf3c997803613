//! I11: requests do not pile up at the leader, and mounts stop passing leases around when nobody
//! uses them. That no mount starves is a part of I8.

/// A mount has two long requests there, those of its processes, and some that it has given up.
const AT_LEADER_MAX: usize = 16;

/// An idle mount renews its session, its leases and its hold, and asks for the routing table.
const IDLE_MESSAGES_MAX: u64 = 30;

pub fn judge(at_leader: usize, idle_per_s: u64) -> Result<(), String> {
    if at_leader > AT_LEADER_MAX {
        return Err(format!("{at_leader} requests for each mount waited at the leader"));
    }
    if idle_per_s > IDLE_MESSAGES_MAX {
        return Err(format!("each idle mount caused {idle_per_s} messages a second"));
    }
    Ok(())
}
