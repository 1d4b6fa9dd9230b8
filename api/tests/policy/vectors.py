#!/usr/bin/env python3
"""Prints vectors.json: what the real oslo.policy decides, for the tests of ours (`cargo xtask vectors` runs it).

Three parts: random files of rules (with a seed of their own, so the output is always the same), a list by hand of everything odd, and the
files of `files/`, which have the shapes of real deployments' and are laid over our own defaults. Each rule is asked for every caller and
every target.
"""
import functools
import inspect
import json
import logging
import pathlib
import random
import re
import sys
import warnings

from oslo_config import cfg
from oslo_policy import policy

logging.disable(logging.CRITICAL)
warnings.simplefilter("ignore")
# oslo.policy inspects a check's signature at every call, which would take most of the time.
inspect.getfullargspec = functools.cache(inspect.getfullargspec)

HERE = pathlib.Path(__file__).resolve().parent
DEFAULTS = HERE.parent.parent / "src/auth/policy/defaults.rs"

CALLERS = [
    {"user_id": "u1", "project_id": "p1", "roles": ["admin", "member", "reader"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u2", "project_id": "p1", "roles": ["member", "reader"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u3", "project_id": "p1", "roles": ["Reader"], "user_domain_id": "d2", "project_domain_id": "d1"},
    {"user_id": "u2", "project_id": "p2", "roles": ["member", "compute:operator"], "user_domain_id": "d1", "project_domain_id": "d2"},
    {"user_id": "u4", "project_id": "p2", "roles": [], "user_domain_id": "d1", "project_domain_id": "d2", "user_name": "dora"},
]
TARGETS = [
    {"project_id": "p1", "user_id": "u2"},
    {"project_id": "p2", "user_id": "u4", "name": "dora"},
    {"user_id": "u1", "trustee_domain_id": "d2"},
    {},
]
ROLES = ["admin", "member", "reader", "ADMIN", "compute:operator", "nobody", "%(user_id)s"]
LEFT = ["user_id", "project_id", "user_domain_id", "project_domain_id", "user_name", "is_admin", "roles", "missing", "project_id.x"]
RIGHT = ["%(user_id)s", "%(project_id)s", "%(trustee_domain_id)s", "%(name)s", "%(gone)s", "p1", "u2", "d1", "True", "False", "member"]
NAMES = ["rule_%d" % number for number in range(8)]


def check(dice, names):
    kind = dice.random()
    if kind < 0.3:
        return "role:" + dice.choice(ROLES)
    if kind < 0.65:
        return dice.choice(LEFT) + ":" + dice.choice(RIGHT)
    if kind < 0.75:
        return dice.choice(["'dora'", '"p1"', "True", "None", "7", "'u2'"]) + ":" + dice.choice(RIGHT + ["7", "None"])
    if kind < 0.8:
        return dice.choice("@!")
    return "rule:" + dice.choice(names + ["gone"]) if names else "@"


def expression(dice, names, depth=3):
    kind = dice.random()
    if depth == 0 or kind < 0.25:
        return check(dice, names)
    inner = lambda: expression(dice, names, depth - 1)
    if kind < 0.5:
        return f"{inner()} and {inner()}"
    if kind < 0.75:
        return f"{inner()} or {inner()}"
    if kind < 0.9:
        return f"({inner()})"
    return f"not ({inner()})" if dice.random() < 0.5 else "not " + check(dice, names)


def spoilt(dice, text):
    """A slip of somebody who writes rules by hand."""
    slips = [text + " and", "or " + text, text + ")", "(" + text, text + " " + text, text.replace(":", "", 1), "not", "()", "  ", "( " + text + " )"]
    return dice.choice(slips)


def random_file(dice):
    rules = {}
    for position, name in enumerate(NAMES):
        text = expression(dice, NAMES[:position])
        rules[name] = spoilt(dice, text) if dice.random() < 0.08 else text
    if dice.random() < 0.3:
        rules["default"] = check(dice, [])
    return rules


BY_HAND = {
    "empty": "",
    "upper": "NOT role:admin AND Role:member",
    "quoted": "'role:admin'",
    "many": "((((role:admin))))",
    "tight": "(role:admin)or(role:member)",
    "colon": "role:compute:operator",
    "percent": "'100%%':100%%",
    "old": [["role:admin"], ["role:member", "project_id:%(project_id)s"]],
    "old_empty": [],
    "old_hollow": [[]],
    "old_bare": ["role:admin", "role:nobody"],
    "old_words": [["role:admin or role:member"]],
    "twice": "not not role:admin",
    "mixed": "role:nobody or role:member and user_id:%(user_id)s or role:nobody and role:admin",
    "mixed_more": "role:nobody and role:admin or role:member and not role:admin and user_id:%(user_id)s",
    "roles": "roles:member",
    "alone": "role",
    "nothing": ":",
    "right": "user_id:",
    "json_true": "true:True or null:None",
    "python_true": "True:True and None:None and 7:7",
    "unknown": "group:ops or field:networks:shared=True",
    "unknown_not": "not group:ops",
    "deep": "user_id.name:u2 or roles.0:member",
}

# Who asks where files of deployments are in force.
WHO = [
    {"user_id": "root", "project_id": "cloud", "roles": ["admin", "member", "reader"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u1", "project_id": "p1", "roles": ["admin", "member", "reader"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u1", "project_id": "p1", "roles": ["admin"], "user_domain_id": "d1", "project_domain_id": "d1", "is_admin_project": False},
    {
        "user_id": "u2",
        "user_name": "bea",
        "project_id": "p1",
        "project_name": "alpha",
        "roles": ["member", "reader"],
        "user_domain_id": "d1",
        "user_domain_name": "People",
        "project_domain_id": "d1",
        "project_domain_name": "Work",
    },
    {"user_id": "u3", "project_id": "p1", "roles": ["member", "reader"], "user_domain_id": "d2", "project_domain_id": "d1"},
    {"user_id": "u4", "project_id": "p1", "roles": ["reader"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u5", "project_id": "p1", "roles": [], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u6", "project_id": "p2", "roles": ["member", "reader"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u7", "project_id": "p1", "roles": ["k8s_admin", "Auditor"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "u2", "project_id": "p1", "roles": ["k8s_maker"], "user_domain_id": "d1", "project_domain_id": "d1", "trust_id": "t1"},
    {"user_id": "u8", "project_id": "p1", "roles": ["k8s_maker", "suspended"], "user_domain_id": "d1", "project_domain_id": "d1"},
    {"user_id": "ut", "project_id": "p1", "roles": [], "user_domain_id": "dt", "project_domain_id": "d1", "trust_id": "t2"},
    {"user_id": "root", "system_scope": "all", "roles": ["admin", "member", "reader"], "user_domain_id": "d1"},
    {"user_id": "u9", "system_scope": "all", "roles": ["reader"], "user_domain_id": "d1"},
    {"user_id": "u10", "domain_id": "d1", "roles": ["admin", "member", "reader"], "user_domain_id": "d1"},
]
# Values that request contexts of old have under other names, too.
OLD_NAMES = {
    "user": "user_id",
    "tenant": "project_id",
    "project": "project_id",
    "user_domain": "user_domain_id",
    "project_domain": "project_domain_id",
    "domain": "domain_id",
}
OBJECTS = [
    {"project_id": "p1", "user_id": "u2", "uuid": "c1", "name": "web"},
    {"project_id": "p1", "user_id": "u3"},
    {"project_id": "p1", "user_id": "u8", "trustee_domain_id": "dt", "trustee_user_id": "ut"},
    {"project_id": "p2", "user_id": "u6", "name": "reader"},
    {},
]


def registered():
    """Our own defaults, as a service registers them; the names of 2015 are old names of today's."""
    scopes = {"who": None, "tenant": ["project"], "cloud": ["project", "system"]}
    found = re.findall(r'^    (who|tenant|cloud)\("([^"]+)", "([^"]*)"', DEFAULTS.read_text(), re.M)
    names = {name for _, name, _ in found}
    rules = []
    for kind, name, text in found:
        old = re.sub("^cluster:", "bay:", re.sub("^clustertemplate:", "baymodel:", name))
        renamed = None
        if old != name and old in names:
            renamed = policy.DeprecatedRule(old, f"rule:{name}", deprecated_reason="renamed", deprecated_since="Newton")
        rules.append(policy.RuleDefault(name, text, scope_types=scopes[kind], deprecated_rule=renamed))
    return rules


def allowed(enforcer, name, target, creds):
    try:
        return "1" if enforcer.enforce(name, dict(target), dict(creds)) else "0"
    except Exception:  # oslo.policy itself stumbled: there is no decision to agree with
        return "-"


def decide(rules):
    enforcer = policy.Enforcer(cfg.ConfigOpts(), use_conf=False)
    enforcer.set_rules(policy.Rules.from_dict(rules, default_rule="default"), use_conf=False)
    answers = {}
    for name in list(rules) + ["unheard_of"]:
        creds = [dict(caller, is_admin="admin" in caller["roles"]) for caller in CALLERS]
        answers[name] = "".join(allowed(enforcer, name, target, each) for each in creds for target in TARGETS)
    return {"file": rules, "answers": answers}


def decide_file(folder, defaults):
    """A file of a deployment, found and laid over the defaults as a service does it."""
    conf = cfg.ConfigOpts()
    conf([], project="vectors", default_config_files=[], default_config_dirs=[])
    (path,) = folder.glob("policy.*[!d]")
    enforcer = policy.Enforcer(conf, policy_file=str(path))
    conf.set_override("policy_dirs", [str(folder / "policy.d")], group="oslo_policy")
    enforcer.register_defaults(defaults)
    enforcer.load_rules()
    enforcer.use_conf = False  # nothing changes any more
    creds = []
    for who in WHO:
        old = {name: who[new] for name, new in OLD_NAMES.items() if new in who}
        who = dict({"is_admin_project": True}, **old, **who)
        creds.append(dict(who, is_admin=allowed(enforcer, "context_is_admin", {}, who) == "1"))
    names = sorted(set(enforcer.rules) | {"unheard_of"})
    answers = {name: "".join(allowed(enforcer, name, target, each) for each in creds for target in OBJECTS) for name in names}
    return {"path": str(path.relative_to(HERE)), "answers": answers}


def main():
    dice = random.Random(20151101)
    sets = [decide(BY_HAND)] + [decide(random_file(dice)) for _ in range(60)]
    defaults = registered()
    files = [decide_file(folder, defaults) for folder in sorted((HERE / "files").iterdir())]
    for what, parts in (("made up", sets), ("files of deployments", files)):
        asked = sum(len(bits.replace("-", "")) for each in parts for bits in each["answers"].values())
        print(f"{what}: {asked} decisions", file=sys.stderr)
    # Most files leave most rules as they are.
    usual = next(each["answers"] for each in files if each["path"].startswith("files/commented/"))
    for each in files:
        if each["answers"] is not usual:
            each["answers"] = {name: bits for name, bits in each["answers"].items() if usual.get(name) != bits}
    vectors = {"callers": CALLERS, "targets": TARGETS, "sets": sets, "who": WHO, "objects": OBJECTS, "usual": usual, "files": files}
    json.dump(vectors, sys.stdout, indent=0)
    print()


main()
