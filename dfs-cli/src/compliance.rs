//! `dfs compliance`: evidence for auditors, made from what the cluster has recorded.

use dfs_command::{Failure, Outcome, block_on, config, now, output};

use crate::args::compliance::{ComplianceVerb, ReportArgs};

pub(crate) fn run(verb: &ComplianceVerb) -> Outcome {
    let ComplianceVerb::Report(arguments) = verb;
    report(arguments)
}

fn report(arguments: &ReportArgs) -> Outcome {
    let now = now();
    let since = arguments.since.before(now);
    let until = arguments.until.map_or(now, |until| until.before(now)).min(now);
    if since >= until {
        return Err(Failure::usage(format!(
            "the period from {} to {} is empty",
            output::utc(since),
            output::utc(until)
        )));
    }
    let loaded = config::find(&arguments.show.cluster)?;
    let report = block_on(dfs_admin::compliance::make_report(
        &loaded,
        since..until,
        arguments.framework,
    ))?;
    output::print(arguments.show.output, &report, || {
        output::document(report.markdown().trim_end());
    })
}
