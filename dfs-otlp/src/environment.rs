//! The variables of OpenTelemetry's specification. As it demands, an empty one counts as unset, and
//! a value that is not understood is ignored.

use std::time::Duration;

use dfs_common::Cause;

const DEFAULT_COLLECTOR: &str = "http://localhost:4318";

type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(crate) fn variable(name: &str) -> Option<String> {
    let value = std::env::var(name).ok()?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) url: String,
    pub(crate) deadline: Duration,
    pub(crate) every: Duration,
    pub(crate) batch: usize,
    pub(crate) authorities: Option<String>,
    pub(crate) client_certificate: Option<String>,
    pub(crate) client_key: Option<String>,
}

impl Settings {
    /// `None`: nothing is exported.
    pub(crate) fn read(given: Option<&str>, variable: Lookup<'_>) -> Result<Option<Self>, Cause> {
        let word = |name: &str| variable(name).map(|value| value.to_ascii_lowercase());
        let of_exporter = |name: &str| {
            variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}"))
                .or_else(|| variable(&format!("OTEL_EXPORTER_OTLP_{name}")))
        };
        let wants_otlp = word("OTEL_TRACES_EXPORTER").map(|list| list.split(',').any(|name| name.trim() == "otlp"));
        let is_off = word("OTEL_SDK_DISABLED").as_deref() == Some("true")
            || word("OTEL_TRACES_SAMPLER").as_deref() == Some("always_off");
        if is_off || wants_otlp == Some(false) {
            return Ok(None);
        }
        let general = variable("OTEL_EXPORTER_OTLP_ENDPOINT");
        let with_path = |base: &str| format!("{}/v1/traces", base.trim_end_matches('/'));
        // The command line has the general variable as its default.
        let url = given
            .map(str::trim)
            .filter(|url| !url.is_empty() && Some(*url) != general.as_deref())
            .map(with_path);
        let url = url.or_else(|| variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"));
        let Some(url) = url.or_else(|| {
            general
                .as_deref()
                .or(wants_otlp.and(Some(DEFAULT_COLLECTOR)))
                .map(with_path)
        }) else {
            return Ok(None);
        };
        if !url.starts_with("http://") && !url.starts_with("https://") {
            return Err(format!("{url} must begin with http:// or https://").into());
        }
        if of_exporter("PROTOCOL").is_some_and(|protocol| protocol.eq_ignore_ascii_case("grpc")) {
            return Err("dfs speaks OTLP as http/protobuf, not as grpc".into());
        }
        let number = |text: Option<String>| text?.parse::<u32>().ok();
        let millis = |ms: u32| Duration::from_millis(ms.into());
        Ok(Some(Self {
            url,
            // 0 stands for no limit.
            deadline: millis(number(of_exporter("TIMEOUT")).map_or(10_000, |ms| if ms == 0 { u32::MAX } else { ms })),
            every: millis(number(variable("OTEL_BSP_SCHEDULE_DELAY")).unwrap_or(1_000).max(10)),
            batch: number(variable("OTEL_BSP_MAX_EXPORT_BATCH_SIZE"))
                .filter(|&size| size > 0)
                .unwrap_or(512) as usize,
            authorities: of_exporter("CERTIFICATE"),
            client_certificate: of_exporter("CLIENT_CERTIFICATE"),
            client_key: of_exporter("CLIENT_KEY"),
        }))
    }
}

/// The share of requests that `OTEL_TRACES_SAMPLER` wants traced.
#[must_use]
pub fn sampled_share() -> Option<f64> {
    share(&variable)
}

fn share(variable: Lookup<'_>) -> Option<f64> {
    let sampler = variable("OTEL_TRACES_SAMPLER")?.to_ascii_lowercase();
    let ratio = variable("OTEL_TRACES_SAMPLER_ARG").and_then(|text| text.parse().ok());
    match sampler.trim_start_matches("parentbased_") {
        "always_on" => Some(1.0),
        "always_off" => Some(0.0),
        "traceidratio" => Some(ratio.filter(|ratio| (0.0..=1.0).contains(ratio)).unwrap_or(1.0)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(text: &str) -> impl Fn(&str) -> Option<String> {
        move |name| {
            text.split(' ')
                .find_map(|pair| pair.strip_prefix(name.strip_prefix("OTEL_")?)?.strip_prefix('='))
                .map(str::to_owned)
        }
    }

    #[test]
    fn the_variables_have_the_precedence_of_the_specification() {
        let url = |given, text| {
            Settings::read(given, &lookup(text))
                .unwrap()
                .map(|settings| settings.url)
        };
        let both = "EXPORTER_OTLP_ENDPOINT=http://a/x/ EXPORTER_OTLP_TRACES_ENDPOINT=https://b/y";
        assert_eq!(url(None, ""), None);
        assert_eq!(
            url(None, "EXPORTER_OTLP_ENDPOINT=http://a/x/").unwrap(),
            "http://a/x/v1/traces"
        );
        assert_eq!(url(Some("http://a/x/"), both).unwrap(), "https://b/y");
        assert_eq!(url(Some("http://c"), both).unwrap(), "http://c/v1/traces");
        assert_eq!(
            url(None, "TRACES_EXPORTER=otlp").unwrap(),
            "http://localhost:4318/v1/traces"
        );
        for off in ["SDK_DISABLED=TRUE", "TRACES_EXPORTER=none", "TRACES_SAMPLER=always_off"] {
            assert_eq!(url(Some("http://c"), off), None);
        }
        assert!(url(Some("http://c"), "SDK_DISABLED=yes").is_some());
        assert!(Settings::read(Some("http://c"), &lookup("EXPORTER_OTLP_PROTOCOL=grpc")).is_err());
        assert_eq!(
            share(&lookup(
                "TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0.25"
            )),
            Some(0.25)
        );
    }
}
