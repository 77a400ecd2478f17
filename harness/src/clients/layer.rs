//! Sessions that change or observe the operations of other sessions.

use super::plan::Sessions;
use crate::system::{Failure, Promise, Request, Response, Session};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

type Outcome = Result<Response, Failure>;

/// Passes each request to `layer`, with its node and a function that makes the operation.
pub fn layered(
    sessions: &Sessions,
    layer: impl Fn(usize, &Request, &mut dyn FnMut(&Request) -> Outcome) -> Outcome
    + Send
    + Sync
    + 'static,
) -> Sessions {
    let (sessions, layer) = (Arc::clone(sessions), Arc::new(layer));
    Arc::new(move |node| {
        Ok(Box::new(Layered { below: sessions(node)?, node, layer: Arc::clone(&layer) }))
    })
}

struct Layered<L> {
    below: Box<dyn Session>,
    node: usize,
    layer: Arc<L>,
}

impl<L> Session for Layered<L>
where
    L: Fn(usize, &Request, &mut dyn FnMut(&Request) -> Outcome) -> Outcome + Send + Sync,
{
    fn call(&mut self, request: &Request, limit: Duration) -> Outcome {
        (self.layer)(self.node, request, &mut |request| self.below.call(request, limit))
    }

    fn promise(&self) -> Option<Promise> {
        self.below.promise()
    }
}

/// Fills values up to `size` bytes on their way to the system. The history has them without that.
#[must_use]
pub fn padded(sessions: &Sessions, size: usize) -> Sessions {
    if size == 0 {
        return Arc::clone(sessions);
    }
    let padding = Padding::new(size);
    layered(sessions, move |_, request, call| {
        let mut request = request.clone();
        match &mut request {
            Request::Write { value, .. } | Request::Create { value, .. } => padding.add(value),
            Request::Cas { from, to, .. } => {
                padding.add(from);
                padding.add(to);
            }
            Request::Extra(_, asked) => values(asked, &|value| padding.add(value)),
            _ => {}
        }
        let mut answer = call(&request)?;
        match &mut answer {
            Response::Value(Some(value)) => padding.remove(value),
            Response::Listing(pairs) => {
                for (_, value) in pairs {
                    padding.remove(value);
                }
            }
            Response::Data(data) => values(data, &|value| padding.remove(value)),
            _ => {}
        }
        Ok(answer)
    })
}

/// Changes the texts that may be values.
fn values(data: &mut Value, change: &dyn Fn(&mut String)) {
    match data {
        Value::String(text) => change(text),
        Value::Array(all) => all.iter_mut().for_each(|one| values(one, change)),
        Value::Object(all) => {
            let named =
                all.iter_mut().filter(|(name, _)| matches!(name.as_str(), "value" | "steps"));
            named.for_each(|(_, one)| values(one, change));
        }
        _ => {}
    }
}

/// `_` and random letters, which do not compress well.
struct Padding(String);

impl Padding {
    fn new(size: usize) -> Self {
        let mut rng = fastrand::Rng::with_seed(0);
        Self((0..size).map(|i| if i == 0 { '_' } else { rng.alphanumeric() }).collect())
    }

    fn after(&self, length: usize) -> &str {
        &self.0[..self.0.len().saturating_sub(length)]
    }

    fn add(&self, value: &mut String) {
        value.push_str(self.after(value.len()));
    }

    /// Damaged padding stays, so that the checks see a value that was never written.
    fn remove(&self, value: &mut String) {
        if let Some(at) = value.find('_').filter(|&at| value[at..] == *self.after(at)) {
            value.truncate(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Padding;

    #[test]
    fn only_intact_padding_is_removed() {
        let (padding, mut value) = (Padding::new(100), "c1.2".to_owned());
        padding.add(&mut value);
        assert_eq!(value.len(), 100);
        let mut cut = value[..99].to_owned();
        padding.remove(&mut cut);
        padding.remove(&mut value);
        assert_eq!((value.as_str(), cut.len()), ("c1.2", 99));
    }
}
