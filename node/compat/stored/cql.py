"""Checks the shared archive's CQL schema against a release's, without a database.

A keyspace stores the text of each migration step that it ran, and a node refuses a keyspace whose steps differ from its
own. So the released steps must stay a prefix of the current ones, and later steps must keep their tables and columns.
"""

import re

from interfaces import sources

from stored.fixtures import REPOSITORY

(SCHEMA,) = sources.files(REPOSITORY, "schema.cql")
DESTRUCTIVE = re.compile(r"\b(DROP|RENAME|TRUNCATE)\b|\bALTER \w+ TYPE\b", re.IGNORECASE)


def steps(schema: str) -> list[str]:
    """Returns the statements as a keyspace stores them: without comments, and with single spaces."""
    code = "\n".join(line for line in schema.splitlines() if not line.startswith("--"))
    return [" ".join(statement.split()) for statement in code.split(";") if statement.strip()]


def differences(released_schema: str, current_schema: str) -> list[str]:
    released, current = steps(released_schema), steps(current_schema)
    changed = [step for index, step in enumerate(released) if current[index : index + 1] != [step]]
    destructive = filter(DESTRUCTIVE.search, current[len(released) :])
    return [f"released step was changed, moved or removed: {step}" for step in changed] + [
        f"new step removes or changes stored data: {step}" for step in destructive
    ]
