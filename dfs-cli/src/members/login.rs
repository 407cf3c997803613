//! `dfs login`, `dfs logout`, `dfs whoami`, and how an administrator lets users log in. A log-in is
//! a certificate that lasts twelve hours and is not renewed.

use std::fs;
use std::io::{IsTerminal, Read, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use dfs_client::members::check_expiry;
use dfs_common::wire::members::{
    Confidential, GuestRequest, GuestResponse, LoginChange, MemberKey, Provider, ProviderOptions,
};
use dfs_common::{Principal, PrincipalKind, PrincipalName, Role, UserId};
use dfs_crypto::Credentials;
use dfs_crypto::certificate::Applicant;
use dfs_crypto::term::Renewal;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use super::entrance::{Entrance, prepare};
use crate::args::{ClusterArgs, HomeArgs, LoginArgs, LoginVerb};
use crate::failure::{Code, Failure, Outcome};
use crate::files::{self, CLUSTER_FILE, USER_FILE};
use crate::moment::now;
use crate::system::runtime::block_on;
use crate::{config, output};

fn home(arguments: &HomeArgs) -> PathBuf {
    arguments.home.clone().unwrap_or_else(files::login_directory)
}

pub(crate) fn login(arguments: &LoginArgs) -> Outcome {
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
    let user = admission.user.map(|user| user.to_string()).unwrap_or_default();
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

/// Like [`read_passphrase`]. A terminal asks twice.
pub(crate) fn read_new_passphrase(prompt: &str) -> Outcome<Confidential> {
    let first = read_passphrase(prompt)?;
    if std::io::stdin().is_terminal() && read_passphrase("Again: ")? != first {
        return Err(Failure::usage("the two passphrases differ"));
    }
    Ok(first)
}

/// Reads one line of standard input. A terminal does not show it.
pub(crate) fn read_passphrase(prompt: &str) -> Outcome<Confidential> {
    let line = if std::io::stdin().is_terminal() {
        read_unseen(prompt)?
    } else {
        files::read_line().context("the passphrase cannot be read")?
    };
    line.map(Confidential)
        .ok_or_else(|| Failure::usage("standard input has no passphrase"))
}

/// `None`: the user has typed Ctrl-C or Ctrl-D. Ctrl-C ends the line instead of the process, which
/// would leave the terminal without echo.
fn read_unseen(prompt: &str) -> Outcome<Option<String>> {
    let mut input = std::io::stdin();
    let before = tcgetattr(&input)?;
    let mut quiet = before.clone();
    quiet.local_modes = (quiet.local_modes - LocalModes::ECHO - LocalModes::ISIG) | LocalModes::ECHONL;
    quiet.special_codes[SpecialCodeIndex::VEOL] = before.special_codes[SpecialCodeIndex::VINTR];
    tcsetattr(&input, OptionalActions::Flush, &quiet)?;
    // A terminal returns one line, of at most this length.
    let mut line = [0; 4_096];
    let read = std::io::stderr()
        .write_all(prompt.as_bytes())
        .and_then(|()| input.read(&mut line));
    tcsetattr(&input, OptionalActions::Now, &before)?;
    let text = std::str::from_utf8(&line[..read?]).context("the passphrase is not UTF-8")?;
    Ok(text.strip_suffix('\n').map(str::to_owned))
}

pub(crate) fn logout(arguments: &HomeArgs) -> Outcome {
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

pub(crate) fn whoami(cluster: &ClusterArgs) -> Outcome {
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

pub(crate) fn set(verb: &LoginVerb) -> Outcome {
    match verb {
        LoginVerb::Passphrase { name, remove, cluster } => {
            let read = || read_passphrase(&format!("New passphrase of {name}: "));
            let passphrase = (!remove).then(read).transpose()?;
            block_on(set_login(name, LoginChange::Passphrase(passphrase), cluster))
        }
        LoginVerb::Subject {
            name, subject, cluster, ..
        } => block_on(set_login(name, LoginChange::Subject(subject.clone()), cluster)),
        LoginVerb::Provider {
            issuer,
            client_id,
            client_secret,
            proxy,
            ca,
            cluster,
            ..
        } => block_on(async {
            let authorities = ca.as_deref().map(files::read_text).transpose()?;
            let client_secret = client_secret
                .as_deref()
                .map(files::read_text)
                .transpose()?
                .map(Confidential);
            let options = ProviderOptions {
                client_secret,
                proxy: proxy.clone().map(Confidential),
            };
            let provider = issuer.clone().map(|issuer| Provider {
                issuer,
                client_id: client_id.clone(),
                authorities,
            });
            let client = config::find(cluster)?.connect_admin().await?;
            client
                .set_provider_with(provider, options)
                .await
                .map_err(Failure::plain)?;
            client.close().await;
            output::line(match issuer {
                Some(_) => "The provider answers. Next, for each user: dfs user subject NAME SUBJECT",
                None => "Nobody can log in at a provider any more.",
            });
            Ok(Code::Ok)
        }),
    }
}

async fn set_login(name: &PrincipalName, change: LoginChange, cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    let address = Entrance::of(&loaded.config)?;
    let said = match change {
        LoginChange::Passphrase(Some(_)) => format!("{name} logs in with: dfs login --user {name} {address}"),
        LoginChange::Subject(Some(_)) => format!("{name} logs in with: dfs login {address}"),
        _ => format!("{name} cannot log in that way any more; to end present log-ins: dfs cert revoke {name}"),
    };
    let client = loaded.connect_admin().await?;
    let known = client.principals().await?;
    let Principal { id, kind, .. } = crate::names::find_user(&known, name)?.clone();
    if kind != PrincipalKind::Person {
        let noun = kind.noun();
        return Err(Failure::usage(format!(
            "{name} is a {noun}, which does not log in; see: dfs {noun} token --help"
        )));
    }
    client
        .set_login(id, name.clone(), change)
        .await
        .map_err(Failure::plain)?;
    client.close().await;
    output::line(&said);
    Ok(Code::Ok)
}
