//! Tests of the report's page in a browser. As a package of their own, they keep the browser's
//! client out of the build of `make test`.

mod browser;
mod downtime;
mod first_violation;
mod report_page;
mod reports;
