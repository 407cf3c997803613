//! `dfs console` and `dfs api`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use dfs_admin::backup::create::check_admin;
use dfs_api::callers::{Callers, Settings};
use dfs_api::jobs::Jobs;
use dfs_api::routes::Api;
use dfs_api::tls::Certificate;
use dfs_api::token::issue_token;
use dfs_command::system::runtime::{raise_descriptors, runtime};
use dfs_command::{ClusterArgs, Code, Failure, Moment, Outcome, block_on, config, now, on_signal, output};
use dfs_console::{Options, Tokens};
use dfs_crypto::key::fresh_secret;
use dfs_daemon::server::certificate::Pair;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::args::web::{ApiArgs, ApiVerb, ConsoleArgs, WebArgs};

struct Server {
    api: Arc<Api>,
    listener: TcpListener,
    certificate: Option<Certificate>,
    url: String,
}

async fn listen(address: SocketAddr, arguments: &WebArgs) -> Outcome<Server> {
    let loaded = config::find(&arguments.cluster)?;
    dfs_command::moves::begin(
        &loaded,
        loaded.strongest_credentials()?.name(),
        CancellationToken::new(),
    );
    let callers = Callers::new(Settings {
        cluster: loaded.path,
        operators: arguments.operators.clone(),
        viewers: arguments.viewers.clone(),
        repositories: arguments.repositories.clone(),
    })?;
    let (mut certificate, mut scheme) = (None, "http");
    if let Some(pair) = Pair::of(arguments.tls_cert.as_ref(), arguments.tls_key.as_ref()) {
        let tls = pair.load()?;
        dfs_tasks::spawn(pair.follow(tls.clone()));
        (certificate, scheme) = (Some(Box::new(move || tls.config()) as Certificate), "https");
    }
    raise_descriptors();
    if let Some(address) = arguments.metrics {
        dfs_metrics::export(dfs_metrics::Process::Api, address, |_| ()).context("--metrics")?;
    }
    let listener = TcpListener::bind(address)
        .await
        .with_context(|| format!("cannot listen on {address}; choose another address with --listen"))?;
    Ok(Server {
        api: Arc::new(Api {
            callers,
            jobs: Jobs::default(),
        }),
        url: format!("{scheme}://{}", listener.local_addr()?),
        listener,
        certificate,
    })
}

/// Does not wait for jobs, which can be repeated.
fn serve(work: impl Future<Output = Outcome>) -> Outcome {
    let runtime = runtime()?;
    let outcome = runtime.block_on(Box::pin(work) as futures_util::future::LocalBoxFuture<'_, _>);
    runtime.shutdown_timeout(Duration::from_secs(1));
    outcome
}
pub(crate) fn console(arguments: &ConsoleArgs) -> Outcome {
    let token = || fresh_secret().map(hex::encode);
    let tokens = Tokens {
        administrator: token()?,
        viewer: token()?,
        form: token()?,
    };
    serve(async {
        let server = listen(arguments.listen, &arguments.web).await?;
        if server.certificate.is_none() && !arguments.listen.ip().is_loopback() {
            output::complain("without --tls-cert, others on the network can read its tokens, and nobody can log in");
        }
        let (who, url, stop) = (server.api.callers.owner().identity.name, server.url, on_signal()?);
        output::line(&format!("To act as {who}: {url}/?token={}", tokens.administrator));
        output::line(&format!("Only to look:    {url}/?token={}", tokens.viewer));
        let options = Options {
            api: server.api,
            tokens,
            certificate: server.certificate,
        };
        dfs_console::serve(server.listener, options, stop.cancelled()).await?;
        Ok(Code::Ok)
    })
}
pub(crate) fn api(arguments: &ApiArgs) -> Outcome {
    match &arguments.verb {
        Some(ApiVerb::Token { seconds, cluster }) => return print_token(*seconds, cluster),
        Some(ApiVerb::Certificate(cluster)) => {
            let directory = config::find(cluster)?
                .credential_directories()
                .last()
                .unwrap_or_default();
            output::document(&dfs_api::tls::client_pem(&directory)?);
            return Ok(Code::Ok);
        }
        None => {}
    }
    if arguments.web.tls_cert.is_none() && !arguments.listen.ip().is_loopback() {
        return Err(Failure::usage(
            "others on the network could read tokens; add --tls-cert and --tls-key",
        ));
    }
    check_admin(&config::find(&arguments.web.cluster)?, "the API")?;
    serve(async {
        let (server, stop) = (listen(arguments.listen, &arguments.web).await?, on_signal()?);
        output::line(&format!("The API is at {}/v1", server.url));
        let authority = server.api.callers.authority().to_vec();
        let served = dfs_api::tls::serve(server.listener, server.api.router(), server.certificate, authority);
        stop.run_until_cancelled(served).await.transpose()?;
        Ok(Code::Ok)
    })
}

fn print_token(seconds: u32, cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    // This renews a certificate that is due.
    block_on(loaded.connect_admin())?;
    let credentials = loaded.strongest_credentials()?;
    dfs_client::members::check_expiry(&credentials.identity(), now()).map_err(Failure::new)?;
    let until = Moment::Ago(seconds).after(now()).min(credentials.identity().term.until);
    output::line(&issue_token(&credentials, until)?);
    output::complain(&format!(
        "it acts as {} until {}",
        credentials.name(),
        output::utc(until)
    ));
    Ok(Code::Ok)
}
