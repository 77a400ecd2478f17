//! SIGHUP: reads the rule file again.

use super::{Control, status};

impl Control<'_> {
    pub(super) fn reload(&mut self) {
        match (self.run.reload)() {
            Ok(compiled) => {
                if !compiled.warnings.is_empty() {
                    self.status.show(&compiled.warnings.render(status::color()));
                }
                if compiled.table.probe != self.attached.table.probe {
                    self.warn("`probe` has changed; raftq keeps the one it began with".into());
                }
                if let Err(error) = self.reread(compiled.table) {
                    self.keep_old(&error.to_string());
                }
            }
            Err(report) => {
                self.status.show(&report.render(status::color()));
                self.keep_old("the file has errors");
            }
        }
    }

    fn keep_old(&mut self, why: &str) {
        self.warn(format!("the rules were not read again, and the old ones stay active: {why}"));
    }
}
