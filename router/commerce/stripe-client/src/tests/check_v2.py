"""Checks requests to API v2, which stripe-mock lacks, against the parameter types of Stripe's SDK.

The argument is a JSON list of [type name, body]. Prints a JSON list of the problems.
"""

import json
import sys
from collections.abc import Iterator
from typing import Any, Literal, NotRequired, get_args, get_origin, get_type_hints

from stripe.params.v2 import core
from typing_extensions import is_typeddict

# The SDK describes a later major version, which has dropped this parameter. Our version requires it.
DROPPED = {".use_case.account_onboarding.configurations"}


def problems(kind: Any, value: Any, path: str) -> Iterator[str]:
    if is_typeddict(kind):
        fields = get_type_hints(kind, include_extras=True)
        for name, field in fields.items():
            is_optional = get_origin(field) is NotRequired
            if name in value:
                yield from problems(get_args(field)[0] if is_optional else field, value[name], f"{path}.{name}")
            elif not is_optional:
                yield f"{path}.{name} is missing"
        yield from (
            f"{path}.{name} is unknown" for name in value if name not in fields and f"{path}.{name}" not in DROPPED
        )
    elif kind in (str, bool) and not isinstance(value, kind):
        yield f"{path} has the wrong type"
    else:
        values = [one for part in (kind, *get_args(kind)) if get_origin(part) is Literal for one in get_args(part)]
        if values and value not in values:
            yield f"{path} has an unknown value"


requests = json.loads(sys.argv[1])
json.dump([problem for name, body in requests for problem in problems(getattr(core, name), body, "")], sys.stdout)
