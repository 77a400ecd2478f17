#!/usr/bin/env python3
"""keys.py: prints docs/keys.md from the schemas of rule files, scenarios and adapters."""

import json
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Schema = dict[str, Any]

ROOT = Path(__file__).resolve().parent.parent
RULES = "Rule file"
FILES = {
    RULES: "rules/schema.json",
    "Scenario": "tests/scenarios/schema.json",
    "Adapter": "adapters/schema.json",
}
SCHEMAS: dict[str, Schema] = {
    file: json.loads((ROOT / path).read_text(encoding="utf-8")) for file, path in FILES.items()
}
TYPES = {"array": "list", "object": "map", "null": "no value"}
# A table links to an earlier table if the two have at least this many rows in common.
SHARED_ROWS = 10

HEAD = """# Keys of rule files, scenarios and adapters

This page is generated from the JSON schemas by `tools/keys.py > docs/keys.md`. Do not edit it.

It lists every key of a [rule file](#rule-file), a [scenario](#scenario) and an [adapter](#adapter).
For explanations and examples, see [rules.md](rules.md), [experiments.md](experiments.md) and
[adapters/README.md](../adapters/README.md). The keys of a protocol description are in
[protocol-reference.md](protocol-reference.md)."""


@dataclass
class Section:
    """A kind of map, or a named type."""

    title: str
    paragraphs: list[str] = field(default_factory=list)
    rows: dict[str, list[str]] = field(default_factory=dict)

    def link(self) -> str:
        return f"[{self.title.lower()}](#{self.title.lower().replace(' ', '-')})"


class Page:
    """The sections in the order of their first use. Equal schemas share one section."""

    def __init__(self) -> None:
        self.sections: dict[str, Section] = {}

    def section(self, schema: Schema, file: str, title: str) -> str:
        """Adds the section for a schema unless it exists, and returns a link to it."""
        identity = json.dumps(schema, sort_keys=True)
        if identity in self.sections:
            return self.sections[identity].link()
        assert all(it.title != title for it in self.sections.values()), f"duplicate title {title}"
        section = self.sections[identity] = Section(title, [text(schema)])
        maps = [form for form in forms(schema) if "properties" in form]
        items = [
            ": ".join(filter(None, [self.kind(form, file, title), text(form)]))
            for form in forms(schema)
            if form not in maps and form is not schema
        ]
        if items:
            items += ["a map with the keys below"] if maps else []
            section.paragraphs += ["One of:", "\n".join(f"- {item}" for item in items)]
        elif "enum" in schema:
            section.paragraphs.append(f"One of {self.kind(schema, file, title)}.")
        for form in maps:
            # A key that one of several alternatives requires is not required by the others.
            required = form.get("required", []) if len(maps) == 1 else []
            for key, value in form["properties"].items():
                if not text(value):
                    raise SystemExit(f"{FILES[file]}: `{key}` of {title} needs a description")
                default = value.get("default")
                default = "" if default in (None, "", [], {}) else code(default)
                kind = self.kind(value, file, f"{title} {key}")
                section.rows[key] = [kind, "required" if key in required else default, text(value)]
            if choice := [code(it["required"][0]) for it in form.get("oneOf", [])]:
                section.paragraphs.append(f"Needs exactly one of {', '.join(choice)}.")
        return section.link()

    def kind(self, schema: Schema, file: str, title: str) -> str:
        """Describes the values of a schema. `title` names the section if a map needs one."""
        if "allOf" in schema:
            return self.kind(schema["allOf"][0], file, title)
        if "$ref" in schema:
            path, group, name = schema["$ref"].rsplit("/", 2)
            file = file if path == "#" else RULES
            target = SCHEMAS[file][group][name]
            if group == "properties" or not (text(target) or has_map(target)):
                return self.kind(target, file, title)
            words = re.sub("(?<=.)([A-Z])", r" \1", re.sub("(Fields|Entry|Spec)$", "", name))
            title = words if file == RULES else f"{file} {words}"
            if name.endswith("Fields") and name[:-6] in SCHEMAS[file][group]:
                title += " map"
            return self.section(target, file, title.capitalize())
        choices = forms(schema)
        if "properties" in schema or sum("properties" in form for form in choices) > 1:
            return self.section(schema, file, title)
        if choices != [schema]:
            kinds = (
                "a list of these" if it.get("items") in choices else self.kind(it, file, title)
                for it in choices
            )
            return ", or ".join(kinds)
        if "enum" in schema or "const" in schema:
            return ", ".join(map(code, schema.get("enum") or [schema["const"]]))
        # The schema repeats the pattern of a named type where a key is required.
        for name, named in SCHEMAS[file].get("definitions", {}).items():
            if "pattern" in named and named["pattern"] == schema.get("pattern") and text(named):
                return self.kind({"$ref": f"#/definitions/{name}"}, file, title)
        names = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        kind = ", or ".join(self.basic(name, schema, file, title) for name in names)
        return kind + "".join(f", such as {code(it)}" for it in schema.get("examples", [])[:1])

    def basic(self, name: str, schema: Schema, file: str, title: str) -> str:
        """Describes one JSON type, with the limits or the elements that the schema gives it."""
        items, values = schema.get("items"), schema.get("additionalProperties")
        if name == "array" and isinstance(items, list):
            return "list: " + ", ".join(self.kind(item, file, title) for item in items)
        if name == "array" and items:
            return f"list of {self.kind(items, file, title)}"
        if name == "object" and isinstance(values, dict):
            keys = ", ".join(map(code, schema.get("propertyNames", {}).get("enum", [])))
            return f"map from {keys or 'name'} to {self.kind(values, file, title)}"
        if name in ("integer", "number"):
            limits = {"minimum": "from", "maximum": "up to"}
            return name + "".join(f" {w} {schema[k]}" for k, w in limits.items() if k in schema)
        if name == "string" and "format" in schema:
            return str(schema["format"]).removesuffix("s")
        return TYPES.get(name, name)


def forms(schema: Schema) -> list[Schema]:
    """The alternatives of a schema, or else the schema itself."""
    if "properties" in schema:
        return [schema]
    return list(schema.get("anyOf") or schema.get("oneOf") or [schema])


def has_map(schema: Schema) -> bool:
    return any("properties" in form for form in forms(schema))


def text(schema: Schema) -> str:
    return " ".join(schema.get("description", "").split())


def code(value: object) -> str:
    return f"`{value if isinstance(value, str) else json.dumps(value)}`"


def table(section: Section, earlier: list[Section]) -> list[str]:
    """The table of a section, without empty columns and without rows shared with an earlier one."""
    rows, notes = section.rows, []
    for other in earlier:
        shared = [key for key, row in rows.items() if other.rows.get(key) == row]
        if len(shared) >= SHARED_ROWS:
            notes.append(f"Also has these keys of {other.link()}: {', '.join(map(code, shared))}.")
            rows = {key: row for key, row in rows.items() if key not in shared}
    lines = [["key", "value", "required or default", "description"], ["---"] * 4]
    lines += [[code(key), *row] for key, row in rows.items()]
    columns = [i for i in range(4) if any(line[i] for line in lines[2:])]
    cells = (" | ".join(line[i].replace("|", r"\|") for i in columns) for line in lines)
    return ["\n".join(f"| {line} |" for line in cells) if rows else "", *notes]


def wrap(paragraph: str) -> str:
    """Breaks lines outside tables at 120 characters, but not within backticks or a link."""
    lines = []
    for line in paragraph.splitlines():
        indent = "  " if line.startswith("- ") else ""
        lines.append("")
        for word in [line] if line[:1] == "|" else re.findall(r"(?:`.*?`|\[.*?]|\S)+", line):
            if lines[-1] and len(lines[-1]) + 1 + len(word) > 120:
                lines.append(indent + word)
            else:
                lines[-1] += f" {word}" if lines[-1] else word
    return "\n".join(lines)


def main() -> None:
    page = Page()
    for file, schema in SCHEMAS.items():
        page.section(schema, file, file)
    sections, blocks = list(page.sections.values()), [HEAD]
    for i, section in enumerate(sections):
        heading = f"{'##' if section.title in FILES else '###'} {section.title}"
        blocks += [heading, *section.paragraphs, *table(section, sections[:i])]
    print("\n\n".join(wrap(block) for block in blocks if block))


if __name__ == "__main__":
    main()
