//! Keys and values, kept as configurations of client metrics. A controller takes those without any
//! broker, under any name, and responds when the change is committed.
//!
//! ```text
//! resource    its list `metrics`
//! key.KEY     =VALUE,NONCE
//! ```
//!
//! Kafka confirms a write that changes nothing without asking the quorum, so each has a nonce.

use crate::connection::{Connection, check, incomplete};
use crate::index::{self, Index};
use crate::line::Failure;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use serde::Serialize;
use std::collections::BTreeMap;

/// The type of the resources, and the name of their list.
const CLIENT_METRICS: i8 = 16;
const LIST: &str = "metrics";

/// Kafka splits lists at commas, and trims their items.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b',').add(b'%');

/// What precedes a key and a value, since Kafka takes no empty ones.
const KEY: &str = "key.";
const VALUE: &str = "=";

/// An item of a listing.
#[derive(Serialize)]
pub(crate) struct Entry {
    key: String,
    value: String,
}

/// The key is indexed first, so that every key with a value is listed.
pub(crate) fn write(
    connection: &mut Connection,
    index: &mut Index,
    key: &str,
    value: &str,
) -> Result<(), Failure> {
    let name = encode(KEY, key);
    index.add(connection, &name).map_err(Failure::before_sending)?;
    let list = format!("{},{:x}", encode(VALUE, value), fastrand::u64(..));
    let config = AlterableConfig::default().with_name(LIST.into()).with_value(Some(list.into()));
    let resource = AlterConfigsResource::default()
        .with_resource_type(CLIENT_METRICS)
        .with_resource_name(name.into())
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let result = connection.call(&request)?.responses.pop().ok_or_else(incomplete)?;
    check(result.error_code, result.error_message.as_ref())
}

/// Reads from the node's own copy.
pub(crate) fn read(connection: &mut Connection, key: &str) -> Result<Option<String>, Failure> {
    Ok(describe(connection, [encode(KEY, key)])?.values().next().map(|list| decode(VALUE, list)))
}

/// Lists the node's own copy, which may advance meanwhile.
pub(crate) fn list(connection: &mut Connection, prefix: &str) -> Result<Vec<Entry>, Failure> {
    let (names, prefix) = (index::names(connection)?, encode(KEY, prefix));
    let lists = describe(connection, names.into_iter().filter(|it| it.starts_with(&prefix)))?;
    Ok(lists
        .iter()
        .map(|it| Entry { key: decode(KEY, it.0), value: decode(VALUE, it.1) })
        .collect())
}

/// The lists of those resources that exist, by name.
fn describe(
    connection: &mut Connection,
    names: impl IntoIterator<Item = String>,
) -> Result<BTreeMap<String, String>, Failure> {
    let resources = names.into_iter().map(|name| {
        DescribeConfigsResource::default()
            .with_resource_type(CLIENT_METRICS)
            .with_resource_name(name.into())
            .with_configuration_keys(Some(vec![LIST.into()]))
    });
    let request = DescribeConfigsRequest::default().with_resources(resources.collect());
    let results = connection.call(&request)?.results;
    if results.len() != request.resources.len() {
        return Err(incomplete());
    }
    let mut lists = BTreeMap::new();
    for result in results {
        check(result.error_code, result.error_message.as_ref())?;
        let list = result.configs.into_iter().find(|it| it.name.as_str() == LIST);
        if let Some(list) = list.and_then(|it| it.value).filter(|it| !it.is_empty()) {
            lists.insert(result.resource_name.to_string(), list.to_string());
        }
    }
    Ok(lists)
}

fn encode(mark: &str, text: &str) -> String {
    format!("{mark}{}", utf8_percent_encode(text, ESCAPED))
}

/// The first item of a list. A damaged one is returned too, for the checks to find.
fn decode(mark: &str, list: &str) -> String {
    let item = list.split_once(',').map_or(list, |it| it.0);
    percent_decode_str(item.strip_prefix(mark).unwrap_or(item)).decode_utf8_lossy().into_owned()
}
