//! The names of the store's resources. A controller cannot list configurations, but it lists ACLs.
//! So each resource has an ACL with its name, for a user who does not exist.

use crate::connection::{Connection, check, incomplete};
use crate::line::Failure;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{CreateAclsRequest, DescribeAclsRequest};
use std::collections::HashSet;

/// What each of them says: this user may read the group with exactly this name, from any host.
const USER: &str = "User:raftq";
const ALLOW: i8 = 3;
const READ: i8 = 3;
const GROUP: i8 = 3;
const LITERAL: i8 = 3;

/// The names that are known to be committed.
#[derive(Default)]
pub(crate) struct Index(HashSet<String>);

impl Index {
    pub(crate) fn add(&mut self, connection: &mut Connection, name: &str) -> Result<(), Failure> {
        if self.0.contains(name) {
            return Ok(());
        }
        let acl = AclCreation::default()
            .with_principal(USER.into())
            .with_permission_type(ALLOW)
            .with_operation(READ)
            .with_resource_type(GROUP)
            .with_resource_pattern_type(LITERAL)
            .with_resource_name(name.to_owned().into())
            .with_host("*".into());
        let request = CreateAclsRequest::default().with_creations(vec![acl]);
        let result = connection.call(&request)?.results.pop().ok_or_else(incomplete)?;
        check(result.error_code, result.error_message.as_ref())?;
        self.0.insert(name.to_owned());
        Ok(())
    }
}

/// All names in the node's own copy.
pub(crate) fn names(connection: &mut Connection) -> Result<Vec<String>, Failure> {
    let request = DescribeAclsRequest::default()
        .with_principal_filter(Some(USER.into()))
        .with_permission_type(ALLOW)
        .with_operation(READ)
        .with_resource_type_filter(GROUP)
        .with_pattern_type_filter(LITERAL)
        .with_resource_name_filter(None)
        .with_host_filter(None);
    let response = connection.call(&request)?;
    check(response.error_code, response.error_message.as_ref())?;
    Ok(response.resources.iter().map(|it| it.resource_name.to_string()).collect())
}
