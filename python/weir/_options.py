"""The types of the options of drivers and file systems, which a program writes as text."""

import inspect
import json
import re
from collections.abc import Callable, Mapping
from typing import Any

from weir._wire import UsageError

WORDS = dict.fromkeys(["true", "t", "yes", "y", "on", "1"], True) | dict.fromkeys(["false", "f", "no", "n", "off", "0"], False)
# The names of the options whose types no signature shows.
FLAGS = re.compile(
    r"autocommit|(ssl|tls)_(disabled|verify_.*)|use_(unicode|pure)|compress|(allow_)?local_infile|buffered|raw|(get|raise_on)_warnings"
    r"|force_ipv6|consume_results|dns_srv|converter_str_fallback|check_same_thread|readonly|allow_agent|look_for_keys|anon"
)
NUMBERS = re.compile(r"port|(.*_)?timeout|client_flags?|pool_size|prepare_threshold|detect_types|cached_statements|block_size")
STRUCTURES = re.compile(r"ssl|conn_attrs|tls_versions|tls_ciphersuites|.*_kwargs|token")
TEXTS = re.compile(r".*(user|passw|passphrase|secret|token|name|account|_key$|_id$).*|key|acct|uid|pwd|host|db|database|schema|project")
# These options accept a flag or other words.
OPEN_FLAGS = ("ssl_verify_cert", "tls", "session_verify")


def defaults(function: Callable[..., Any]) -> dict[str, Any]:
    try:
        return {name: parameter.default for name, parameter in inspect.signature(function).parameters.items()}
    except (TypeError, ValueError):
        return {}


def parsed(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text


def typed_value(name: str, text: str, default: Any, other: Callable[[str], Any]) -> Any:
    word = text.strip().lower()
    if FLAGS.fullmatch(name) or isinstance(default, bool):
        if word not in WORDS and name not in OPEN_FLAGS:
            raise UsageError(f"the option {name} must be true or false, not '{text}'")
        return WORDS.get(word, text)
    if NUMBERS.fullmatch(name) or type(default) in (int, float):
        if not re.fullmatch(r"-?\d+(\.\d+)?", word, re.ASCII):
            raise UsageError(f"the option {name} must be a number, not '{text}'")
        return float(word) if "." in word else int(word)
    if STRUCTURES.fullmatch(name) and word.startswith(("{", "[")):
        return parsed(text)
    if TEXTS.fullmatch(name):
        return text
    # Python treats the string 'false' as true.
    return WORDS[word] if word in ("true", "false") else other(text)


def typed(options: Mapping[str, str], function: Callable[..., Any], other: Callable[[str], Any] = str) -> dict[str, Any]:
    """Converts options to the types that a function expects; `other` converts those whose type is unknown."""
    known = defaults(function)
    return {name: typed_value(name.lower(), text, known.get(name), other) for name, text in options.items()}
