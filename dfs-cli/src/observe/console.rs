//! `dfs console`: starts the web console.

use anyhow::Context;
use dfs_console::{Commands, Tokens};
use dfs_crypto::key::fresh_secret;

use crate::args::ConsoleArgs;
use crate::failure::{Code, Outcome};
use crate::system::runtime::block_on;
use crate::{config, output};

pub(crate) fn run(arguments: &ConsoleArgs) -> Outcome {
    let loaded = config::find(&arguments.cluster)?;
    let who = loaded.strongest_credentials()?.name();
    let token = || fresh_secret().map(hex::encode);
    let tokens = Tokens {
        administrator: token()?,
        viewer: token()?,
        form: token()?,
    };
    let commands = Commands::new(std::env::current_exe()?, loaded.path);
    block_on(async {
        let listener = tokio::net::TcpListener::bind(arguments.listen).await;
        let listener = listener.with_context(|| {
            format!(
                "cannot listen on {}; choose another address with --listen",
                arguments.listen
            )
        })?;
        let address = listener.local_addr()?;
        if !address.ip().is_loopback() {
            output::complain("the console has no TLS, so others on the network can read its tokens");
        }
        output::line(&format!(
            "To act as {who}: http://{address}/?token={}",
            tokens.administrator
        ));
        output::line(&format!("Only to look:    http://{address}/?token={}", tokens.viewer));
        dfs_console::serve(listener, commands, tokens).await?;
        Ok(Code::Ok)
    })
}
