//! Restarts this machine's servers with the installed program. The leader gives out the turns, so
//! all machines may do this at the same time.

use std::path::Path;
use std::time::{Duration, Instant};

use dfs_command::system::process;
use dfs_command::{Code, Failure, Outcome, block_on, config, files, output};
use dfs_common::NodeName;

use super::home::Home;
use super::services;

const ASK_EVERY: Duration = Duration::from_secs(1);

pub fn restart_in_turn(directory: Option<&Path>, wait: Duration) -> Outcome<()> {
    let home = match Home::existing(directory) {
        // A machine that only mounts has no servers.
        Err(_) if directory.is_none() => return Ok(()),
        home => home?,
    };
    for (name, node) in home.servers()? {
        let pid = files::read_text(&node.data.join("LOCK"))
            .ok()
            .and_then(|text| text.parse().ok());
        // Without it, a repeated command would take the stopped server for one that should not run.
        let mark = home.of(name).with_extension("restarting");
        if pid.is_some_and(|pid| process::runs_another_program(pid) && process::has_open(pid, &node.data.join("LOCK")))
        {
            block_on(wait_for_turn(&home, name, wait))?;
            files::replace(&mark, "")?;
            services::stop_one(&home, name)?;
        }
        if mark.exists() {
            services::start_one(&home, name, &node)?;
            std::fs::remove_file(&mark)?;
            output::line(&format!("{name} is restarted"));
        }
    }
    Ok(())
}

async fn wait_for_turn(home: &Home, name: NodeName, wait: Duration) -> Outcome<()> {
    let (began, mut said) = (Instant::now(), String::new());
    loop {
        let loaded = config::read(&home.file_of(name))?;
        let error = match dfs_client::members::take_turn(&loaded.config, &loaded.credentials()?).await {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if began.elapsed() >= wait {
            let message = format!("{}; run this again later", error.detail);
            return Err(Failure {
                code: Code::Degraded,
                ..Failure::new(message)
            });
        }
        if std::mem::replace(&mut said, error.detail) != said {
            output::complain(&format!("waiting: {said}"));
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}
