//! The console's HTTP server.
//!
//! A browser shows a token or a passphrase once, and from then on a cookie. Browsers also send that
//! cookie to other ports of the same host, so a button needs a second token from the page.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use axum::Router;
use axum::extract::{Form, Path, Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use dfs_api::callers::Standing;
use dfs_api::routes::Api;
use dfs_api::tls::Certificate;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::commands::Commands;
use crate::logins::Logins;
use crate::pages::PAGES;
use crate::render::{Fields, LoginPage, PageRequest, Visitor};
use crate::template::{self, Word};

const LIVE_EVERY: Duration = Duration::from_secs(2);

/// Pages that follow the cluster at one time.
const LIVE_MAX: usize = 16;

const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; \
                      img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Random texts, which last as long as the process.
#[derive(Debug)]
pub struct Tokens {
    pub administrator: String,
    pub viewer: String,
    pub form: String,
}

#[expect(missing_debug_implementations, reason = "it has a closure, and secrets")]
pub struct Options {
    pub api: Arc<Api>,
    pub tokens: Tokens,

    pub certificate: Option<Certificate>,
}

#[derive(Debug)]
struct Console {
    api: Arc<Api>,
    tokens: Tokens,
    logins: Logins,
    /// It has the port, so that two consoles on one host do not replace each other's.
    cookie: String,
    has_tls: bool,
    /// Nobody on the network can read what it is sent.
    is_private: bool,
    live: Arc<Semaphore>,
}

type Refusal = (StatusCode, Html<String>);

fn refusal(status: StatusCode, why: &'static str) -> Refusal {
    let page =
        format!(r#"<!doctype html><html lang="en"><title>dfs</title><main><p>{why}</p><a href="/">Back</a></main>"#);
    (status, Html(page))
}

/// Hashes compare in constant time.
fn same(shown: &str, token: &str) -> bool {
    blake3::hash(shown.as_bytes()) == blake3::hash(token.as_bytes())
}

fn field<'f>(form: &'f Fields, name: &str) -> &'f str {
    form.get(name).map_or("", String::as_str)
}

impl Console {
    fn cookie_in<'h>(&self, headers: &'h HeaderMap) -> &'h str {
        let lines = headers
            .get_all(header::COOKIE)
            .iter()
            .filter_map(|line| line.to_str().ok());
        let mut cookies = lines.flat_map(|line| line.split(';'));
        cookies
            .find_map(|cookie| cookie.trim().strip_prefix(&self.cookie))
            .unwrap_or_default()
    }

    fn admit(&self, cookie: &str) -> Response {
        let secure = if self.has_tls { "; Secure" } else { "" };
        let cookie = format!("{}{cookie}; Path=/; HttpOnly; SameSite=Lax{secure}", self.cookie);
        ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response()
    }

    fn login_page(&self, refusal: &str) -> Refusal {
        let is_private = self.is_private;
        let page = LoginPage { is_private, refusal }.render();
        (StatusCode::UNAUTHORIZED, Html(page.unwrap_or_default()))
    }

    async fn visitor(&self, cookie: &str) -> Result<Visitor, Refusal> {
        let commands = |caller| Commands {
            api: Arc::clone(&self.api),
            caller,
        };
        let with_token = |standing| Visitor {
            user: None,
            standing,
            commands: commands(self.api.callers.owner()),
            form_token: if standing == Standing::Operator {
                self.tokens.form.clone()
            } else {
                String::new()
            },
        };
        if same(cookie, &self.tokens.administrator) {
            return Ok(with_token(Standing::Operator));
        } else if same(cookie, &self.tokens.viewer) {
            return Ok(with_token(Standing::Viewer));
        }
        let found = self.logins.find(cookie, &self.api.callers).await;
        let (login, caller) = found.ok_or_else(|| self.login_page(""))?;
        Ok(Visitor {
            user: Some(login.user.clone()),
            standing: caller.standing,
            commands: commands(caller),
            form_token: login.form_token.clone(),
        })
    }

    async fn asked(&self, headers: &HeaderMap, name: &str, query: Fields) -> Result<PageRequest, Refusal> {
        let visitor = self.visitor(self.cookie_in(headers)).await?;
        let page = PAGES.iter().find(|page| page.name == name);
        let page = page.ok_or_else(|| refusal(StatusCode::NOT_FOUND, "There is no such page."))?;
        if visitor.standing < page.seen_from {
            return Err(refusal(StatusCode::FORBIDDEN, "None of your roles may see this page."));
        }
        Ok(PageRequest { page, query, visitor })
    }
}

async fn page(asked: &PageRequest, notice: Option<&Result<String, String>>) -> Result<Html<String>, Refusal> {
    let html = asked.whole(notice).await.map(Html);
    html.map_err(|_| refusal(StatusCode::INTERNAL_SERVER_ERROR, "The page cannot be made."))
}

/// Serves until `stop` ends.
pub async fn serve(listener: TcpListener, options: Options, stop: impl Future<Output = ()>) -> io::Result<()> {
    let (address, has_tls) = (listener.local_addr()?, options.certificate.is_some());
    let console = Arc::new(Console {
        logins: Logins::default(),
        api: options.api,
        tokens: options.tokens,
        cookie: format!("dfs-{}=", address.port()),
        has_tls,
        is_private: has_tls || address.ip().is_loopback(),
        live: Arc::new(Semaphore::new(LIVE_MAX)),
    });
    let file = |kind, text: &'static str| get(async move || ([(header::CONTENT_TYPE, kind)], text));
    let mut router = Router::new()
        .route("/", get(enter))
        .route("/console.css", file("text/css", include_str!("../static/console.css")))
        .route(
            "/console.js",
            file("text/javascript", include_str!("../static/console.js")),
        )
        .route("/icon.svg", file("image/svg+xml", include_str!("../static/icon.svg")))
        .route("/login", get(async || Redirect::to("/")).post(log_in))
        .route("/logout", post(log_out))
        .route("/{page}", get(show).post(act))
        .route("/{page}/live", get(follow))
        .layer(axum::middleware::map_response(harden))
        .with_state(Arc::clone(&console));
    // Others on the network could read its tokens.
    if console.is_private {
        router = router.merge(Arc::clone(&console.api).router());
    }
    let served = dfs_api::tls::serve(
        listener,
        router,
        options.certificate,
        console.api.callers.authority().to_vec(),
    );
    tokio::select! {
        outcome = served => outcome,
        () = stop => Ok(()),
    }
}

#[allow(clippy::unused_async, reason = "axum awaits it")]
async fn harden(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn enter(
    State(console): State<Arc<Console>>,
    Query(query): Query<Fields>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    if let Some(shown) = query.get("token") {
        let mut tokens = [&console.tokens.administrator, &console.tokens.viewer].into_iter();
        let token = tokens.find(|token| same(shown, token));
        return Ok(console.admit(token.ok_or_else(|| console.login_page("That address is of another console."))?));
    }
    let visitor = console.visitor(console.cookie_in(&headers)).await;
    let is_user = visitor.is_ok_and(|it| it.standing == Standing::User);
    Ok(Redirect::to(if is_user { "/access" } else { "/overview" }).into_response())
}

/// Another site could otherwise log a browser in as somebody else, or out.
fn check_origin(headers: &HeaderMap) -> Result<(), Refusal> {
    match headers.get("sec-fetch-site") {
        Some(site) if site != "same-origin" => Err(refusal(StatusCode::FORBIDDEN, "That form is from another site.")),
        _ => Ok(()),
    }
}

async fn log_in(
    State(console): State<Arc<Console>>,
    headers: HeaderMap,
    Form(form): Form<Fields>,
) -> Result<Response, Refusal> {
    check_origin(&headers)?;
    if !console.is_private {
        return Err(console.login_page(""));
    }
    let cookie = console
        .logins
        .begin(&console.api.callers, field(&form, "user"), field(&form, "passphrase"))
        .await;
    Ok(console.admit(&cookie.map_err(|why| console.login_page(&why))?))
}

async fn log_out(State(console): State<Arc<Console>>, headers: HeaderMap) -> Result<Response, Refusal> {
    check_origin(&headers)?;
    console.logins.end(console.cookie_in(&headers));
    Ok(console.admit(""))
}

async fn show(
    State(console): State<Arc<Console>>,
    Path(name): Path<String>,
    Query(query): Query<Fields>,
    headers: HeaderMap,
) -> Result<Html<String>, Refusal> {
    page(&console.asked(&headers, &name, query).await?, None).await
}

async fn act(
    State(console): State<Arc<Console>>,
    Path(name): Path<String>,
    Query(query): Query<Fields>,
    headers: HeaderMap,
    Form(mut form): Form<Fields>,
) -> Result<Html<String>, Refusal> {
    let asked = console.asked(&headers, &name, query).await?;
    let visitor = &asked.visitor;
    if visitor.standing == Standing::Viewer {
        return Err(refusal(StatusCode::FORBIDDEN, "A viewer cannot change anything."));
    } else if !same(field(&form, "token"), &visitor.form_token) {
        return Err(refusal(
            StatusCode::FORBIDDEN,
            "That form is not from this console; load the page again.",
        ));
    }
    let line = field(&form, "command").to_owned();
    let seen = PAGES.iter().filter(|page| page.seen_from <= visitor.standing);
    let mut actions = seen.flat_map(crate::layout::Page::actions);
    let found = actions.find_map(|it| Some((it.command, template::values_in(it.command, &line)?)));
    let (command, values) = found.ok_or_else(|| refusal(StatusCode::BAD_REQUEST, "No button does that."))?;
    for (key, value) in values {
        form.insert(key.to_owned(), value.to_owned());
    }
    let notice = match template::fill(command, |key| field(&form, key).to_owned()) {
        Err(unfit) => Err(format!("Failed: {unfit}")),
        Ok(words) => {
            let line = Word::line(&words);

            tracing::info!(user = visitor.user, command = line, "a button of the console");
            let done = visitor.commands.run(&words).await;
            done.map_err(|why| format!("Failed: {why}"))
        }
    };
    page(&asked, Some(&notice)).await
}

/// Sends the sections of a page again and again, as server-sent events.
async fn follow(
    State(console): State<Arc<Console>>,
    Path(name): Path<String>,
    Query(query): Query<Fields>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    console.asked(&headers, &name, Fields::new()).await?;
    let place = Arc::clone(&console.live).try_acquire_owned();
    let place = place.map_err(|_| refusal(StatusCode::SERVICE_UNAVAILABLE, "Too many pages are open."))?;
    let events = futures_util::stream::unfold((console, headers, name, query, place), |state| async {
        tokio::time::sleep(LIVE_EVERY).await;
        // The log-in may have ended, or the user lost a role.
        let asked = state.0.asked(&state.1, &state.2, state.3.clone()).await.ok()?;
        let html = asked.sections().await;
        Some((
            html.map(|html| Event::default().data(html.replace('\r', "&#13;"))),
            state,
        ))
    });
    Ok(Sse::new(events).into_response())
}
