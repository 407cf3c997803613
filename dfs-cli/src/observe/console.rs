//! `dfs console`: starts the web console.

use anyhow::Context;
use dfs_console::{Certificate, Commands, Options, Roles, Tokens};
use dfs_crypto::key::fresh_secret;

use crate::args::ConsoleArgs;
use crate::failure::{Code, Outcome};
use crate::members::entrance::Entrance;
use crate::server::certificate::Pair;
use crate::server::serve::on_signal;
use crate::system::runtime::block_on;
use crate::{config, output};

pub(crate) fn run(arguments: &ConsoleArgs) -> Outcome {
    let loaded = config::find(&arguments.cluster)?;
    let who = loaded.strongest_credentials()?.name();
    let pair = Pair::of(arguments.tls_cert.as_ref(), arguments.tls_key.as_ref());
    let tls = pair.as_ref().map(Pair::load).transpose()?;
    let token = || fresh_secret().map(hex::encode);
    let options = Options {
        tokens: Tokens {
            administrator: token()?,
            viewer: token()?,
            form: token()?,
        },
        roles: Roles {
            operators: arguments.operators.clone(),
            viewers: arguments.viewers.clone(),
        },
        login_address: Entrance::of(&loaded.config).ok().map(|it| it.to_string()),
        certificate: tls.clone().map(|tls| Box::new(move || tls.config()) as Certificate),
        commands: Commands::new(std::env::current_exe()?, loaded.path),
    };
    block_on(async {
        let listener = tokio::net::TcpListener::bind(arguments.listen).await;
        let listener = listener.with_context(|| {
            format!(
                "cannot listen on {}; choose another address with --listen",
                arguments.listen
            )
        })?;
        let (address, stop) = (listener.local_addr()?, on_signal()?);
        let scheme = if tls.is_some() { "https" } else { "http" };
        if let Some((pair, tls)) = pair.zip(tls) {
            dfs_tasks::spawn(pair.follow(tls));
        } else if !address.ip().is_loopback() {
            output::complain("without --tls-cert, others on the network can read its tokens, and nobody can log in");
        }
        let Tokens {
            administrator, viewer, ..
        } = &options.tokens;
        output::line(&format!("To act as {who}: {scheme}://{address}/?token={administrator}"));
        output::line(&format!("Only to look:    {scheme}://{address}/?token={viewer}"));
        dfs_console::serve(listener, options, stop.cancelled()).await?;
        Ok(Code::Ok)
    })
}
