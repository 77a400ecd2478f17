//! Unary calls of gRPC. The adapter has their messages as JSON.

use super::channel::{Channel, Reply};
use super::{Call, Transport, not_sent, reflection, unknown};
use crate::adapter::protos::{self, Protos};
use crate::adapter::response::RawResponse;
use crate::clock::Deadline;
use crate::system::Failure;
use minijinja::context;
use prost_reflect::MethodDescriptor;
use rustls::pki_types::ServerName;
use std::net::SocketAddr;

#[derive(Debug, Default)]
pub(super) struct Grpc(Option<Channel>);

impl Transport for Grpc {
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure> {
        let deadline = Deadline::after(call.limit);
        let to = call.socket()?.parse().map_err(|_| not_sent("`socket` is not ADDRESS:PORT"))?;
        let kept = self.0.take().and_then(|mut it| it.is_open_to(to).then_some(it));
        let mut channel = kept.map_or_else(|| connect(call, to, deadline), Ok)?;
        let (path, method) = find_method(call, &mut channel, deadline)?;
        let message = protos::encode(method.input(), call.body()?.as_deref().unwrap_or("{}"));
        let reply = channel.call(&path, call.headers()?, &message.map_err(not_sent)?, deadline)?;
        self.0 = Some(channel);
        response(&method, reply)
    }
}

fn connect(call: &Call<'_>, to: SocketAddr, deadline: Deadline) -> Result<Channel, Failure> {
    let node = call.node;
    if !node.base.starts_with("https:") {
        return Channel::connect(to, None, deadline);
    }
    let tls = node.connection.as_ref().map_or(&node.adapter.file.tls, |it| &it.tls_fields);
    let config = tls.for_grpc(&node.adapter.folder).map_err(not_sent)?;
    let given = node.connection.as_ref().and_then(|it| it.settings.get("server_name"));
    let host = node.alias.as_ref().and_then(|it| Some(it.rsplit_once(':')?.0.to_owned()));
    let name = given.map(str::to_owned).or(host).and_then(|host| ServerName::try_from(host).ok());
    Channel::connect(to, Some((config, name.unwrap_or(to.ip().into()))), deadline)
}

/// The path and the types of the method: from the adapter's files, or else from the node.
fn find_method(
    call: &Call<'_>,
    channel: &mut Channel,
    deadline: Deadline,
) -> Result<(String, MethodDescriptor), Failure> {
    let (adapter, name) = (&call.node.adapter, call.spec.grpc.as_deref().unwrap_or_default());
    if let Some(protos) = &adapter.protos {
        return protos.method(name).map_err(not_sent);
    }
    let known = || adapter.reflected.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    if let Some(method) = known().get(name) {
        return Ok(method.clone());
    }
    let pool = reflection::types(channel, &call.headers()?, deadline).map_err(not_sent)?;
    let method = Protos::of(&pool, Vec::new()).method(name).map_err(not_sent)?;
    known().insert(name.to_owned(), method.clone());
    Ok(method)
}

fn response(method: &MethodDescriptor, reply: Reply) -> Result<RawResponse, Failure> {
    let (status, code) = (reply.status, reply.code());
    let kind = format!("gRPC {code}");
    let response = if status == 0 {
        let text = protos::decode(method.output(), &reply.message().map_err(unknown)?);
        RawResponse::new(kind, true, text.map_err(unknown)?)
    } else {
        RawResponse::error(kind, reply.error())
    };
    Ok(RawResponse { fields: context! { status, code }, ..response }.with_headers(reply.headers))
}
