//! Makes a failing script smaller, for as long as it fails in the same way.

use crate::flow::items;
use crate::script::{Input, Script};
use serde_json::Value;

pub(crate) fn reduce(mut script: Script, fails: impl Fn(&Script) -> bool) -> Script {
    // Goes round the candidates, until a whole round has brought nothing.
    let mut next = 0;
    loop {
        let mut all = smaller(&script);
        let mut round = (0..all.len()).map(|i| (next + i) % all.len());
        let Some(found) = round.find(|i| fails(&all[*i])) else { return script };
        (script, next) = (all.swap_remove(found), found);
    }
}

fn smaller(script: &Script) -> Vec<Script> {
    let mut all = Vec::new();
    let mut edit = |change: &dyn Fn(&mut Script)| {
        let mut smaller = script.clone();
        change(&mut smaller);
        if smaller != *script && !all.contains(&smaller) {
            all.push(smaller);
        }
    };
    edit(&|it| it.inputs.truncate(it.inputs.len() / 2));
    (0..script.inputs.len()).for_each(|i| edit(&|it| _ = it.inputs.remove(i)));
    edit(&|it| it.is_fleet = false);
    edit(&|it| it.is_leaderless = false);
    edit(&|it| it.is_busy = false);
    edit(&|it| it.lag = 0);
    // A rule or a key goes from all files at once, so that unchanged rules stay unchanged.
    for file in files(&mut script.clone()) {
        for list in ["rules", "steps"] {
            for entry in items(&file[list]) {
                edit(&|it| lists(it, list).for_each(|all| all.retain(|it| it != entry)));
                for key in keys(entry).filter(|key| *key != "name" && *key != "do") {
                    edit(&|it| {
                        let same =
                            lists(it, list).flatten().filter(|it| it["name"] == entry["name"]);
                        same.for_each(|it| remove(it, key));
                    });
                }
            }
        }
        keys(file).for_each(|key| edit(&|it| files(it).for_each(|file| remove(file, key))));
    }
    edit(&|it| it.lasts = None);
    all
}

fn files(script: &mut Script) -> impl Iterator<Item = &mut Value> {
    let loaded = script.inputs.iter_mut().filter_map(|(_, input)| match input {
        Input::Load(file) | Input::Hangup(file) => Some(file),
        _ => None,
    });
    std::iter::once(&mut script.file).chain(loaded)
}

fn lists<'a>(script: &'a mut Script, key: &str) -> impl Iterator<Item = &'a mut Vec<Value>> {
    files(script).filter_map(move |file| file.get_mut(key)?.as_array_mut())
}

fn keys(map: &Value) -> impl Iterator<Item = &String> {
    map.as_object().into_iter().flat_map(|map| map.keys()).filter(|key| *key != "rules")
}

fn remove(map: &mut Value, key: &str) {
    if let Some(map) = map.as_object_mut() {
        map.remove(key);
    }
}
