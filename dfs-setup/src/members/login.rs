//! `dfs login`, `dfs logout` and `dfs whoami`. A log-in is a certificate that lasts twelve hours
//! and is not renewed.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_admin::members::entrance::Entrance;
use dfs_client::members::check_expiry;
use dfs_command::files::{self, CLUSTER_FILE, USER_FILE};
use dfs_command::prompt::read_passphrase;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, block_on, config, now, output};
use dfs_common::wire::members::{GuestRequest, GuestResponse, MemberKey};
use dfs_common::{Role, UserId};
use dfs_crypto::Credentials;
use dfs_crypto::certificate::Applicant;
use dfs_crypto::term::Renewal;

use crate::args::members::{HomeArgs, LoginArgs};
use crate::members::join::prepare;

fn home(arguments: &HomeArgs) -> PathBuf {
    arguments.home.clone().unwrap_or_else(files::login_directory)
}

pub fn login(arguments: &LoginArgs) -> Outcome {
    let home = home(&arguments.home);
    let path = home.join(CLUSTER_FILE);
    let entrance = match &arguments.address {
        Some(text) => Entrance::parse(text)
            .ok_or_else(|| Failure::usage("that is not the address of a cluster; dfs cert status prints it"))?,
        None if path.exists() => Entrance::of(&config::read(&path)?.config)?,
        None => return Err(Failure::usage("name the cluster's address; dfs cert status prints it")),
    };
    let directory = prepare(&home)?;
    if Credentials::load(&directory).is_ok_and(|before| before.identity().term.renewal != Renewal::ByLogin) {
        let home = home.display();
        return Err(Failure::usage(format!(
            "{home} has lasting credentials; name another --home"
        )));
    }
    let applicant = Applicant::generate()?;
    let key = applicant.key()?;
    let answer = match arguments.user.clone() {
        Some(user) => {
            let passphrase = read_passphrase(&format!("Passphrase of {user}: "))?;
            block_on(entrance.ask(&GuestRequest::LogIn { user, passphrase, key }))?
        }
        None => block_on(at_provider(&entrance, key))?,
    };
    let GuestResponse::Admitted(admission) = answer else {
        return Err(Failure::new("the key server has given an unexpected answer"));
    };
    let (credentials, cluster) = Entrance::admitted(&applicant, &admission)?;
    credentials.save(&directory)?;
    let user = admission.user.map_or_default(|user| user.to_string());
    files::replace(&directory.join(USER_FILE), &user)?;
    config::write(&path, &cluster)?;
    let (until, path) = (output::utc(credentials.identity().term.until), path.display());
    output::line(&format!(
        "You are {user} until {until}. Next: dfs mount --cluster {path} MOUNTPOINT"
    ));
    Ok(Code::Ok)
}

async fn at_provider(entrance: &Entrance, key: MemberKey) -> Outcome<GuestResponse> {
    let prompt = match entrance.ask(&GuestRequest::BeginAtProvider).await? {
        GuestResponse::Prompt(prompt) => prompt,
        other => return Ok(other),
    };
    output::line(&format!("Open {} and enter the code {}", prompt.url, prompt.user_code));
    let (device_code, began) = (prompt.device_code, Instant::now());
    let request = GuestRequest::LogInByProvider { device_code, key };
    let mut pause = Duration::from_secs(prompt.interval_s.clamp(2, 60).into());
    // A provider that answers says so itself when the code has expired.
    while began.elapsed() < Duration::from_secs(prompt.expires_s.into()) + Duration::from_mins(1) {
        tokio::time::sleep(pause).await;
        match entrance.ask(&request).await? {
            GuestResponse::Pending => {}
            // RFC 8628, section 3.5.
            GuestResponse::SlowDown => pause += Duration::from_secs(5),
            answer => return Ok(answer),
        }
    }
    Err(Failure::new("the code has expired, and the provider does not answer"))
}

pub fn logout(arguments: &HomeArgs) -> Outcome {
    let directory = home(arguments).join("credentials");
    if !Credentials::load(&directory).is_ok_and(|it| it.identity().term.renewal == Renewal::ByLogin) {
        return Err(Failure::new(format!("{} has no log-in", directory.display())));
    }
    for path in ["key.pem", "cert.pem", USER_FILE].map(|name| directory.join(name)) {
        fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    output::line("The credentials are removed. A mount that has them goes on until they expire: dfs umount");
    Ok(Code::Ok)
}

pub fn whoami(cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    let identity = loaded.strongest_credentials()?.identity();
    check_expiry(&identity, now()).map_err(Failure::new)?;
    let name = identity.name;
    let who = match (name.role, UserId::of(name)) {
        (_, Some(_)) => match files::read_text(&loaded.config.credentials.join(USER_FILE)) {
            Ok(user) => format!("{user} ({name}), a user"),
            Err(_) => format!("{name}, a user"),
        },
        (Role::Admin, _) => format!("{name}, an administrator"),
        (Role::Client, _) => format!("{name}, a host"),
        _ => format!("{name}, a server"),
    };
    let until = output::utc(identity.term.until);
    output::line(&format!("{who} of cluster {}, until {until}", identity.cluster));
    Ok(Code::Ok)
}
