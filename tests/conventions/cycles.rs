//! Checks that the modules of a directory never import from each other in a circle, so that each
//! can be read and changed with only those it imports from.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use syn::visit::{self, Visit};

/// The source directories of the packages.
fn packages() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let crates = fs::read_dir(root.join("crates")).expect("the packages").flatten();
    let crates = crates.filter(|entry| !entry.file_name().to_string_lossy().starts_with("testkit"));
    let others = [".", "harness", "adapters/embedded", "bench"].map(|package| root.join(package));
    crates.map(|entry| entry.path()).chain(others).map(|package| package.join("src")).collect()
}

type Module = Vec<String>;

/// The paths in a file that start with `crate`, `self` or `super`, outside its tests.
#[derive(Default)]
struct Paths(Vec<Module>);

impl Paths {
    fn add(&mut self, path: Module) {
        if ["crate", "self", "super"].contains(&path[0].as_str()) {
            self.0.push(path);
        }
    }

    fn add_tree(&mut self, before: &[String], tree: &syn::UseTree) {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.add_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Name(name) => self.add(with(&name.ident)),
            syn::UseTree::Rename(name) => self.add(with(&name.ident)),
            syn::UseTree::Glob(_) => self.add(before.to_vec()),
            syn::UseTree::Group(group) => {
                group.items.iter().for_each(|tree| self.add_tree(before, tree));
            }
        }
    }
}

impl Visit<'_> for Paths {
    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        self.add_tree(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &syn::Path) {
        self.add(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        visit::visit_path(self, path);
    }
}

/// The files of a package by module, without tests.
fn modules(root: &Path, directory: &Path, found: &mut BTreeMap<Module, PathBuf>) {
    for entry in fs::read_dir(directory).expect("a directory of the project").flatten() {
        let path = entry.path();
        let inside = path.strip_prefix(root).expect("inside its package").with_extension("");
        let mut module: Module =
            inside.iter().map(|part| part.to_string_lossy().into_owned()).collect();
        if path.is_dir() {
            if !path.ends_with("tests") {
                modules(root, &path, found);
            }
        } else if path.extension().is_some_and(|e| e == "rs") && !path.ends_with("tests.rs") {
            if ["mod", "lib", "main"].iter().any(|name| inside.ends_with(name)) {
                module.pop();
            }
            found.insert(module, path);
        }
    }
}

/// The module that a path in `module` leads to, if it is a file of the package.
fn target(module: &[String], path: &[String], files: &BTreeMap<Module, PathBuf>) -> Option<Module> {
    let mut at = if path[0] == "crate" { Module::new() } else { module.to_vec() };
    for part in path {
        match part.as_str() {
            "crate" | "self" => {}
            "super" => drop(at.pop()),
            name => at.push(name.to_owned()),
        }
    }
    while !at.is_empty() && !files.contains_key(&at) {
        at.pop();
    }
    (!at.is_empty()).then_some(at)
}

/// What can be reached from `from`, itself only in a circle.
fn reached(from: &Module, imports: &BTreeMap<Module, BTreeSet<Module>>) -> BTreeSet<Module> {
    let (mut found, mut next) = (BTreeSet::new(), vec![from]);
    while let Some(module) = next.pop() {
        for other in imports.get(module).into_iter().flatten() {
            if found.insert(other.clone()) {
                next.push(other);
            }
        }
    }
    found
}

#[test]
fn modules_of_a_directory_do_not_import_in_a_circle() {
    let (mut wrong, mut count) = (Vec::new(), 0);
    for root in packages() {
        let package = root.display();
        let mut files = BTreeMap::new();
        modules(&root, &root, &mut files);
        // Between the entries of one directory. An import deep inside an entry is one of the entry.
        let mut imports: BTreeMap<Module, BTreeSet<Module>> = BTreeMap::new();
        for (module, file) in &files {
            let text = fs::read_to_string(file).expect("a source file");
            let parsed = syn::parse_file(&text);
            let mut paths = Paths::default();
            paths.visit_file(&parsed.unwrap_or_else(|e| panic!("{}: {e}", file.display())));
            for other in paths.0.iter().filter_map(|path| target(module, path, &files)) {
                let same = module.iter().zip(&other).take_while(|(a, b)| a == b).count();
                if same < module.len() && same < other.len() {
                    let import = other[..=same].to_vec();
                    count += usize::from(
                        imports.entry(module[..=same].to_vec()).or_default().insert(import),
                    );
                }
            }
        }
        let circles = imports.keys().filter(|module| reached(module, &imports).contains(*module));
        wrong.extend(circles.map(|module| format!("{package}: {}", module.join("::"))));
    }
    assert!(count > 500, "the imports are not found: {count}");
    assert!(wrong.is_empty(), "these import in a circle:\n{}", wrong.join("\n"));
}
