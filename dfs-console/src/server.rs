//! The console's HTTP server.
//!
//! A browser shows a token once, in the address, and from then on in a cookie. Browsers also send
//! that cookie to other ports of the same host, so a button needs a second token from the page.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Form, Path, Query, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

use crate::commands::Commands;
use crate::pages::{self, PAGES};
use crate::render::Asked;

const LIVE_EVERY: Duration = Duration::from_secs(2);

/// Pages that follow the cluster at one time.
const LIVE_MAX: usize = 16;

const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

const NO_TOKEN: (StatusCode, &str) = (
    StatusCode::UNAUTHORIZED,
    "Open one of the addresses that dfs console has printed.\n",
);

/// Random texts, which last as long as the process.
#[derive(Debug)]
pub struct Tokens {
    pub administrator: String,
    pub viewer: String,
    pub form: String,
}

#[derive(Debug)]
struct Console {
    commands: Commands,
    tokens: Tokens,
    /// It has the port, so that two consoles on one host do not replace each other's.
    cookie: String,
    live: Arc<Semaphore>,
}

type Fields = BTreeMap<String, String>;
type Refusal = (StatusCode, &'static str);

/// Hashes compare in constant time.
fn same(shown: &str, token: &str) -> bool {
    blake3::hash(shown.as_bytes()) == blake3::hash(token.as_bytes())
}

impl Console {
    fn asked(&self, headers: &HeaderMap, name: &str, query: Fields) -> Result<Asked, Refusal> {
        let cookies = headers
            .get_all(header::COOKIE)
            .iter()
            .filter_map(|line| line.to_str().ok());
        let mut cookies = cookies.flat_map(|line| line.split(';'));
        let shown = cookies
            .find_map(|cookie| cookie.trim().strip_prefix(&self.cookie))
            .ok_or(NO_TOKEN)?;
        let form_token = same(shown, &self.tokens.administrator).then(|| self.tokens.form.clone());
        if form_token.is_none() && !same(shown, &self.tokens.viewer) {
            return Err(NO_TOKEN);
        }
        let page = PAGES.iter().find(|page| page.name == name);
        let page = page.ok_or((StatusCode::NOT_FOUND, "There is no such page.\n"))?;
        Ok(Asked {
            page,
            query,
            form_token,
        })
    }

    async fn page(&self, asked: &Asked, notice: &str) -> Result<Html<String>, Refusal> {
        let html = asked.whole(&self.commands, notice).await;
        html.map(Html)
            .map_err(|_| (StatusCode::INTERNAL_SERVER_ERROR, "The page cannot be made.\n"))
    }
}

/// Serves until it is dropped.
pub async fn serve(listener: TcpListener, commands: Commands, tokens: Tokens) -> io::Result<()> {
    let cookie = format!("dfs-{}=", listener.local_addr()?.port());
    let live = Arc::new(Semaphore::new(LIVE_MAX));
    let file = |kind, text: &'static str| get(async move || ([(header::CONTENT_TYPE, kind)], text));
    let router = Router::new()
        .route("/", get(enter))
        .route("/console.css", file("text/css", include_str!("../static/console.css")))
        .route(
            "/console.js",
            file("text/javascript", include_str!("../static/console.js")),
        )
        .route("/{page}", get(show).post(act))
        .route("/{page}/live", get(follow))
        .layer(axum::middleware::map_response(harden))
        .with_state(Arc::new(Console {
            commands,
            tokens,
            cookie,
            live,
        }));
    axum::serve(listener, router).await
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

async fn enter(State(console): State<Arc<Console>>, Query(query): Query<Fields>) -> Result<Response, Refusal> {
    let overview = Redirect::to("/overview");
    let Some(shown) = query.get("token") else {
        return Ok(overview.into_response());
    };
    let mut tokens = [&console.tokens.administrator, &console.tokens.viewer].into_iter();
    let token = tokens.find(|token| same(shown, token)).ok_or(NO_TOKEN)?;
    let cookie = format!("{}{token}; Path=/; HttpOnly; SameSite=Lax", console.cookie);
    Ok(([(header::SET_COOKIE, cookie)], overview).into_response())
}

async fn show(
    State(console): State<Arc<Console>>,
    Path(name): Path<String>,
    Query(query): Query<Fields>,
    headers: HeaderMap,
) -> Result<Html<String>, Refusal> {
    console.page(&console.asked(&headers, &name, query)?, "").await
}

async fn act(
    State(console): State<Arc<Console>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    Form(form): Form<Fields>,
) -> Result<Html<String>, Refusal> {
    let asked = console.asked(&headers, &name, Fields::new())?;
    let field = |name| form.get(name).map_or("", String::as_str);
    let token = asked
        .form_token
        .as_ref()
        .ok_or((StatusCode::FORBIDDEN, "A viewer cannot change anything.\n"))?;
    if !same(field("token"), token) {
        return Err((
            StatusCode::FORBIDDEN,
            "That form is not from this console; load the page again.\n",
        ));
    }
    let arguments = pages::action(field("command")).ok_or((StatusCode::BAD_REQUEST, "No button does that.\n"))?;
    let notice = match console.commands.run(&arguments).await {
        Ok(said) => format!("Done: dfs {}. {said}", field("command")),
        Err(error) => format!("Failed: {error}"),
    };
    console.page(&asked, &notice).await
}

/// Sends the sections of a page again and again, as server-sent events.
async fn follow(
    State(console): State<Arc<Console>>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let asked = console.asked(&headers, &name, Fields::new())?;
    let place = Arc::clone(&console.live).try_acquire_owned();
    let place = place.map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, "Too many pages are open.\n"))?;
    let events = futures_util::stream::unfold((console, asked, place), |state| async {
        tokio::time::sleep(LIVE_EVERY).await;
        let html = state.1.sections(&state.0.commands).await;
        Some((html.map(|html| Event::default().data(html.replace('\r', ""))), state))
    });
    Ok(Sse::new(events).into_response())
}
