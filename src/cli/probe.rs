//! The options of the user's probe, which replace `probe` of a file.

use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::rules::{Probe, ProbeTarget, duration};
use raftq_results::failover::Application;
use std::time::Duration;

const HEADING: &str = "Your application";

/// The probe on the command line.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct ProbeArgs {
    /// Measure its downtime: call this URL, or run this shell command, again and again
    #[arg(long, value_name = "URL|COMMAND", help_heading = HEADING,
        value_parser = ProbeTarget::parse)]
    probe: Option<ProbeTarget>,
    /// The time after which a request of the probe has failed [default: 5s]
    #[arg(long, value_name = "TIME", help_heading = HEADING, value_parser = time)]
    probe_timeout: Option<Nanos>,
    /// Exit with 1 if it is down for longer than this
    #[arg(long, value_name = "TIME", help_heading = HEADING, value_parser = time)]
    max_downtime: Option<Nanos>,
}

impl ProbeArgs {
    pub(super) fn is_given(&self) -> bool {
        self.probe.is_some()
    }

    /// These options, and otherwise those of a recorded run. Only a plain URL is recorded.
    pub(super) fn or_recorded(&self, recorded: Option<&Application>) -> Self {
        let Some(Application { probe, timeout_s, max_downtime_s, .. }) = recorded else {
            return self.clone();
        };
        let time = |seconds: f64| Duration::try_from_secs_f64(seconds).ok().map(Nanos::from);
        let is_url = |it: &ProbeTarget| matches!(it, ProbeTarget::Url(url) if !url.contains(' '));
        let probe = self.probe.clone().or(ProbeTarget::parse(probe).ok().filter(is_url));
        Self {
            probe_timeout: self.probe_timeout.or(probe.as_ref().and(time(*timeout_s))),
            max_downtime: self.max_downtime.or(max_downtime_s.and_then(time)),
            probe,
        }
    }

    /// The probe of a file with these options. A command of the file has to be `allowed`.
    pub(super) fn over(&self, file: Option<&Probe>, allowed: bool) -> Result<Option<Probe>, Error> {
        let probe = match (self.probe.clone(), file.cloned()) {
            (Some(target), Some(file)) => Probe { target, ..file },
            (Some(target), None) => Probe::new(target),
            (None, Some(Probe { target: ProbeTarget::Command(_), .. })) if !allowed => {
                return Err(Error::input_with_hint(
                    "`probe` of the file runs a command",
                    "pass --allow-process-faults to allow it, or give the command with --probe",
                ));
            }
            (None, Some(file)) => file,
            (None, None) if self.probe_timeout.or(self.max_downtime).is_some() => {
                let why = "there is no probe for the limit of --max-downtime or --probe-timeout";
                return Err(Error::input_with_hint(why, "add --probe URL, or --probe COMMAND"));
            }
            (None, None) => return Ok(None),
        };
        let timeout = self.probe_timeout.unwrap_or(probe.timeout);
        Ok(Some(Probe { timeout, max_downtime: self.max_downtime.or(probe.max_downtime), ..probe }))
    }
}

fn time(text: &str) -> Result<Nanos, String> {
    Some(duration(text)?).filter(|time| *time > Nanos::ZERO).ok_or("the time is zero".into())
}
