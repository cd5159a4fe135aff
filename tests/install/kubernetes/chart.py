"""The Helm chart: its resources have only fields that Kubernetes knows, fit together, and start fencelockd.

Usage: chart.py PACKAGING TYPES"""
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import jsonschema
import yaml

from releases import released
from rig import DAEMON, TOOL, tool

PACKAGING, TYPES = map(pathlib.Path, sys.argv[1:3])
CHART = PACKAGING / "fencelock"
VALUES = {
    "defaults": {},
    "open": {"config": {"trusted_network": True}},
    "three nodes": {"nodes": 3, "image": "registry.example:5000/fencelock", "imagePullSecrets": [{"name": "registry"}],
                    "storage": {"size": "5Gi", "class": "fast"}},
    "TLS from a Secret": {"tls": {"secret": "certificates"}, "config": {"trusted_network": True}},
    "TLS by cert-manager": {"tls": {"issuer": {"name": "ca", "kind": "Issuer"}}},
    "ServiceMonitor": {"serviceMonitor": True},
    "access document": {"tls": {"secret": "certificates"}, "access": "cluster", "serviceMonitor": True},
    "restore": {"backup": {"claim": "mine"}, "restore": {"cluster": "0123456789abcdef", "options": ["--old-ttl=5m"]}},
    "everything": {"tls": {"secret": "certificates"}, "access": "cluster", "accessSecret": "access",
                   "serviceMonitor": True, "adminKey": "ops", "backup": {"schedule": "0 */6 * * *"},
                   "config": {"snapshot_bytes": 67108864, "log_format": "json", "prefix_holds": "a=1,b=2"}},
}
PLATFORM = {
    "podLabels": {"team": "MARK"}, "podAnnotations": {"note": "MARK"}, "nodeSelector": {"pool": "MARK"},
    "tolerations": [{"key": "MARK", "operator": "Exists"}], "priorityClassName": "MARK",
    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "MARK", "operator": "Exists"}]}]}}},
    "podSecurityContext": {"seLinuxOptions": {"level": "MARK"}}, "securityContext": {"seLinuxOptions": {"level": "MARK"}},
    "extraEnv": [{"name": "TZ", "value": "MARK"}], "extraVolumes": [{"name": "MARK", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "MARK", "mountPath": "/extra"}], "resources": {"limits": {"MARK": "1"}},
}
VALUES["platform"] = VALUES["everything"] | PLATFORM | {
    "commonLabels": {"cost": "locks"}, "service": {"type": "LoadBalancer", "annotations": {"internal": True}},
    "networkPolicy": {"from": [{"namespaceSelector": {}}]},
    "commonAnnotations": {"owner": "us"}, "serviceAccount": {"create": True, "name": "locks", "annotations": {"role": 1}},
    "topologySpreadConstraints": [{"topologyKey": "rack", "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway"}]}
VALUES["parent in a mesh"] = {
    "global": {"imageRegistry": "mirror.example", "imagePullSecrets": ["mirror"]}, "imagePullPolicy": "Always",
    "tls": {"secret": "certificates"}, "networkPolicy": {"mesh": "istio-ambient"}, "service": {"trafficDistribution": "PreferClose"}}
NAME, INSTANCE, COMPONENT = (f"app.kubernetes.io/{label}" for label in ("name", "instance", "component"))
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
OF_THE_TOOL = ("ENDPOINTS", "CA", "CERT", "KEY", "SERVER_NAME", "CREDENTIAL_FILE")
KINDS = {
    "StatefulSet": "kubernetes-models/apps/v1",
    "Job": "kubernetes-models/batch/v1",
    "CronJob": "kubernetes-models/batch/v1",
    "ServiceAccount": "kubernetes-models/v1",
    "Role": "kubernetes-models/rbac.authorization.k8s.io/v1",
    "RoleBinding": "kubernetes-models/rbac.authorization.k8s.io/v1",
    "ConfigMap": "kubernetes-models/v1",
    "Service": "kubernetes-models/v1",
    "NetworkPolicy": "kubernetes-models/networking.k8s.io/v1",
    "PodDisruptionBudget": "kubernetes-models/policy/v1",
    "Certificate": "@kubernetes-models/cert-manager/cert-manager.io/v1",
    "Issuer": "@kubernetes-models/cert-manager/cert-manager.io/v1",
    "PrometheusRule": "@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1",
    "ServiceMonitor": "@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1",
}


def documents(text):
    return yaml.load_all(text, yaml.CSafeLoader)  # many times faster than the loader in Python


def type_errors(resources):
    """TypeScript accepts no unknown field in a literal. For Kubernetes, null means that a field is absent."""
    resources = json.loads(json.dumps(resources), object_pairs_hook=lambda pairs: {k: v for k, v in pairs if v is not None})
    lines = [f'import type {{ I{kind} }} from "{module}/{kind}";' for kind, module in KINDS.items()]
    lines += [f"export const resources: ({' | '.join('I' + kind for kind in KINDS)})[] = {json.dumps(resources, indent=1)};"]
    with tempfile.TemporaryDirectory(dir=TYPES) as directory:
        source = pathlib.Path(directory, "resources.ts")
        source.write_text("\n".join(lines))
        return subprocess.run(["node", TYPES / "node_modules/typescript/bin/tsc", "--noEmit", "--strict", "--skipLibCheck",
                               "--module", "nodenext", source], stdout=subprocess.PIPE, text=True).stdout


def matches(selector, labels):
    return selector.items() <= labels.items()


def selects(selector, labels):
    def holds(key, operator, values=()):
        return {"In": labels.get(key) in values, "NotIn": labels.get(key) not in values, "Exists": key in labels}[operator]
    return matches(selector.get("matchLabels", {}), labels) and all(holds(**one) for one in selector.get("matchExpressions", []))


def without_revision(resources):
    return re.sub(r"(?i)(revision\W+(?:value\W+)?)[0-9a-f]{12}", r"\1", json.dumps(resources))


class Chart(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="fencelock-chart-")))
        subprocess.run(["go", "build", "-o", cls.directory / "render", PACKAGING / "render.go"], check=True,
                       env={**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode"})
        cls.rendered = {name: list(documents(cls.render(values))) for name, values in VALUES.items()}

    @classmethod
    def render(cls, values, template="*.yaml", chart=CHART, stderr=None):
        (cls.directory / "values.yaml").write_text(json.dumps(values))
        return subprocess.run([cls.directory / "render", chart, cls.directory / "values.yaml", template], check=True,
                              stdout=subprocess.PIPE, stderr=stderr, text=True).stdout

    def each(self):
        """For each set of values: the resources by kind, the Services by name, and the pods of the nodes and of the Job."""
        for resources in self.rendered.values():
            found = {r["kind"]: r["spec"] for r in resources if r["kind"] != "Service" and "spec" in r
                     and (r["kind"], r["metadata"]["name"]) not in (("NetworkPolicy", "fencelock-apply"), ("StatefulSet", "fencelock-scout"))}
            services = {r["metadata"]["name"]: r["spec"] for r in resources if r["kind"] == "Service"}
            yield found, services, found["StatefulSet"]["template"], found["Job"]["template"]

    def resources(self, values):
        return list(documents(self.render(values)))

    def pods(self, values):
        """The template of each kind of pod, by its component."""
        values = values | {"backup": {"schedule": "@daily"} | values.get("backup", {})}
        specs = [one["spec"].get("jobTemplate", one)["spec"] for one in self.resources(values) if "spec" in one]
        return {spec["template"]["metadata"]["labels"]["app.kubernetes.io/component"]: spec["template"]
                for spec in specs if "template" in spec}

    def marked(self, values):
        return {component for component, pod in self.pods(values).items() if "MARK" in json.dumps(pod)} - {"scout"}

    def test_each_value_of_a_platform_reaches_each_kind_of_pod(self):
        for key, value in PLATFORM.items():
            self.assertEqual(self.marked({key: value}), {"node", "check", "apply", "backup"}, key)
            self.assertEqual(self.marked({"jobs": {key: value}}), {"check", "apply"}, key)
        self.assertEqual(self.marked({"backup": PLATFORM}), {"backup"})
        self.assertEqual(self.marked({"podLabels": PLATFORM["podLabels"], "jobs": {"podLabels": {}}}), {"node", "backup"})

    def test_rules_that_keep_the_nodes_apart_do_not_bind_the_jobs(self):
        apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "MARK"}]}}
        self.assertEqual(self.marked({"affinity": apart, "topologySpreadConstraints": [{"topologyKey": "MARK"}]}), {"node"})

    def test_a_selector_for_the_nodes_spares_only_the_other_pods_of_the_chart(self):
        foreign = {NAME: "shop", INSTANCE: "fencelock", COMPONENT: "backup", "team": "a"}
        for selector in ({"matchLabels": {NAME: "fencelock", INSTANCE: "fencelock"}}, {"matchLabels": {"team": "a"}}, {},
                         {"matchExpressions": [{"key": NAME, "operator": "In", "values": ["fencelock", "shop"]}]},
                         {"matchExpressions": [{"key": INSTANCE, "operator": "Exists"}]}):
            rules = [{"topologyKey": "rack", "labelSelector": selector}]
            pods = self.pods({"podLabels": {"team": "a"}, "affinity": {"podAntiAffinity": {REQUIRED: rules}},
                              "topologySpreadConstraints": rules})
            apart = pods["node"]["spec"]["affinity"]["podAntiAffinity"][REQUIRED]
            for rendered in apart, pods["node"]["spec"]["topologySpreadConstraints"]:
                self.assertEqual({kind for kind, pod in pods.items() for rule in rendered
                                  if selects(rule["labelSelector"], pod["metadata"]["labels"])}, {"node"}, selector)
            self.assertEqual(any(selects(rule["labelSelector"], foreign) for rule in apart), selects(selector, foreign))

    def test_other_selectors_stay_as_they_are_beside_the_preference_of_the_chart(self):
        rules = [{"labelSelector": {"matchLabels": labels}} for labels in ({NAME: "shop"}, {COMPONENT: "backup"}, {COMPONENT: "node"})]
        apart = {REQUIRED: [*rules, {"topologyKey": "rack"}]}
        self.assertEqual(self.anti_affinity({"podAntiAffinity": apart}), apart | {PREFERRED: self.anti_affinity({})[PREFERRED]})

    def anti_affinity(self, affinity):
        return self.pods({"affinity": affinity})["node"]["spec"]["affinity"].get("podAntiAffinity")

    def test_the_preference_of_the_chart_can_be_replaced_or_cleared(self):
        for apart in {PREFERRED: [{"weight": 1}]}, {PREFERRED: [], REQUIRED: [{"topologyKey": "rack"}]}, {}, None:
            self.assertEqual(self.anti_affinity({"podAntiAffinity": apart}), apart)
        self.assertIsNone(self.anti_affinity({"podAntiAffinity": ""}))

    def test_the_example_of_a_required_rule_selects_the_nodes(self):
        example = re.search(r"\naffinity: {}\n((#.*\n)+)", (CHART / "values.yaml").read_text())[1]
        [rule] = self.anti_affinity(yaml.safe_load(example.replace("#", "")))[REQUIRED]
        self.assertEqual([kind for kind, pod in self.pods({}).items() if selects(rule["labelSelector"], pod["metadata"]["labels"])],
                         ["node"])

    def ingress(self, values, **more):
        return next(documents(self.render(values, "network.yaml", **more)))["spec"]["ingress"]

    def test_the_policy_of_the_last_release_admits_all_pods(self):
        chart = f"{released.source(released.last())}/packaging/kubernetes/fencelock"
        for rule in self.ingress(VALUES["platform"], chart=chart):
            for pod in self.pods({}).values():
                self.assertTrue(selects(rule["from"][-1]["podSelector"], pod["metadata"]["labels"]))

    def test_the_policy_has_port_numbers_and_opens_a_mesh_on_request(self):
        for mesh, ports in (("", [[3362, 3364], [3363]]), ("linkerd", [[3362, 3364, 4143], [3363]]),
                            ("istio-ambient", [[3362, 3364, 15008], [3363], [3364]])):
            rules = self.ingress(VALUES["TLS by cert-manager"] | {"networkPolicy": {"mesh": mesh, "from": [{"podSelector": {}}]}})
            self.assertEqual([[port["port"] for port in rule["ports"]] for rule in rules], ports)
            self.assertTrue(all(rule["from"] for rule in rules))

    def test_a_mesh_without_tls_is_refused(self):
        with self.assertRaises(subprocess.CalledProcessError) as refusal:
            self.render(VALUES["open"] | {"networkPolicy": {"mesh": "linkerd"}}, stderr=subprocess.PIPE)
        self.assertIn("networkPolicy.mesh needs tls", refusal.exception.stderr)

    def test_the_values_alone_decide_on_the_ca_and_the_document(self):
        own, named, issued = "own CA", {"tls": {"secret": "mine"}}, VALUES["TLS by cert-manager"]
        required = {"config": {"tls_client_certs": "require"}}
        for values, *expected in (
                ({}, own, "cluster"), (named, "mine", "cluster"), (issued, "fencelock-tls", "cluster"),
                (VALUES["open"] | {"access": "cluster"}, None, "cluster"),
                (required, own, None), (required | {"access": "cluster"}, own, "cluster"),
                ({"config": {"tls_client_certs": "ask"}}, own, "cluster"),
                (VALUES["open"], None, None), (VALUES["open"] | named, "mine", None),
                ({"config": {"trusted-network": "Yes"}}, None, None), ({"config": {"trusted_network": False}}, own, "cluster"),
                ({"config": {"trusted_network": "no"}}, own, "cluster")):
            pods = self.pods(values)
            options = dict(option.split("=", 1) for option in pods["node"]["spec"]["containers"][0]["args"])
            secret = pods["node"]["spec"]["volumes"][0]["projected"]["sources"][0]["secret"] if "--tls-cert" in options else {}
            makes_ca = "--own-ca" in str(pods["check"])
            self.assertEqual([own if makes_ca else secret.get("name"), options.get("--rules")], expected, values)
            self.assertEqual([one["key"] for one in secret.get("items", [])], ["ca.crt", "tls.crt", "tls.key"] * makes_ca)

    def test_the_secret_of_the_charts_ca_is_neither_mounted_whole_nor_given_to_cert_manager(self):
        named = {"secret": "fencelock-node-ca"}
        for values in {}, {"tls": named}:
            for pod in self.pods(values).values():
                for volume in (one for one in pod["spec"].get("volumes", []) if one["name"] == "config"):
                    secret = volume["projected"]["sources"][0]["secret"]
                    self.assertEqual((secret["name"], [one["key"] for one in secret["items"]]),
                                     (named["secret"], ["ca.crt", "tls.crt", "tls.key"]))
        with self.assertRaises(subprocess.CalledProcessError) as refusal:
            self.render({"tls": named | {"issuer": {"name": "ca"}}}, stderr=subprocess.PIPE)
        self.assertIn("cert-manager would overwrite the chart's CA", refusal.exception.stderr)

    def test_the_check_runs_before_an_install_only_for_the_secure_defaults(self):
        for name, is_early in ("defaults", True), ("access document", True), ("open", False), ("TLS from a Secret", False):
            hooks = {one["kind"]: one["metadata"]["annotations"]["helm.sh/hook"] for one in self.rendered[name]
                     if one["metadata"]["name"] in ("fencelock-check", "fencelock-jobs")}
            self.assertEqual({kind: "pre-install" in hook for kind, hook in hooks.items()},
                             dict.fromkeys(("ServiceAccount", "Role", "RoleBinding", "Job"), is_early), name)

    def test_the_issuer_of_the_page_serves_only_its_namespace(self):
        page = (PACKAGING / "../../docs/operations/kubernetes.md").read_text()
        resources = list(documents(re.search(r"(?s)```yaml\n(apiVersion: cert-manager.*?)```", page)[1]))
        self.assertEqual(type_errors(resources), "")
        values = yaml.safe_load(re.search(r"`(tls: {issuer.*?)`", page)[1])
        [certificate] = (one for one in self.resources(values) if one["kind"] == "Certificate")
        self.assertEqual(certificate["spec"]["issuerRef"], {"name": resources[-1]["metadata"]["name"], "kind": "Issuer"})
        self.assertEqual(resources[-1]["kind"], "Issuer")

    def test_removed_values_are_refused_with_the_upgrade_step(self):
        def refusal(values):
            with self.assertRaises(subprocess.CalledProcessError) as raised:
                self.render(values, stderr=subprocess.PIPE)
            self.assertRegex(raised.exception.stderr,
                             '0.13.0.*kubectl -n default exec fencelock-1 -- fencelock access import.*"access: cluster"')
            return re.findall("no longer read (.*?): ", raised.exception.stderr)[-1]
        for option in ("credentials", "identity_acquires", "client_acquires", "client_queries", "client_sessions",
                       "client_holds", "client_waits"):
            for values in ({"config": {option: 0}}, {"access": "cluster", "config": {option.replace("_", "-"): "1"}}):
                self.assertEqual(refusal(values), f"config.{option}")
        self.assertEqual(refusal({"access": "cluster", "config": {"rules": "/extra"}}), "the file in config.rules")
        self.assertEqual(refusal({"accessSecret": "access", "config": {"trusted_network": True, "client_holds": 5}}),
                         "the rules and credentials in accessSecret, config.client_holds")

    def test_access_secret_serves_only_the_jobs_and_prometheus(self):
        for more, mounted, of_prometheus in (({}, [], "fencelock-prometheus"), ({"accessSecret": "old"}, [], "old"),
                                             ({"accessSecret": "old", "adminKey": "ops"}, ["old"], "old")):
            values = VALUES["access document"] | more
            node = self.pods(values)["node"]["spec"]
            self.assertEqual([one for one in node["containers"][0]["args"] if re.match("--rules|--credentials", one)],
                             ["--rules=cluster"])
            self.assertEqual([one["secret"]["name"] for one in node["volumes"][0]["projected"]["sources"]],
                             ["certificates", *mounted])
            [monitor] = (one for one in self.resources(values) if one["kind"] == "ServiceMonitor")
            self.assertEqual(monitor["spec"]["endpoints"][0]["authorization"]["credentials"]["name"], of_prometheus)

    def test_cluster_rules_in_config_mean_the_same_as_the_default(self):
        values = VALUES["ServiceMonitor"]
        spelled_out = values | {"config": {"rules": "cluster"}}
        self.assertEqual(without_revision(self.resources(spelled_out)),
                         without_revision(self.resources(values)))
        self.assertEqual(self.render(spelled_out, "NOTES.txt"), self.render(values, "NOTES.txt"))

    def test_bootstrap_is_refused(self):
        for value in True, "yes":
            with self.assertRaises(subprocess.CalledProcessError) as refusal:
                self.render({"config": {"bootstrap": value}}, stderr=subprocess.PIPE)
            self.assertIn("config.bootstrap would form a second cluster", refusal.exception.stderr)
        self.assertIn("StatefulSet", self.render({"config": {"bootstrap": False}}))

    def test_the_image_values_of_a_parent_reach_each_container(self):
        parent = {"imageRegistry": "mirror.example/all/", "imagePullSecrets": ["a", {"name": "b"}], "imagePullPolicy": "Never"}
        for registry, policy in ("", ""), ("old:5000/", "Always"), ("localhost/", ""), ("own.example/", ""):
            for pod in self.pods({"global": parent, "image": f"{registry}team/fencelock:1.0", "imagePullPolicy": policy,
                                  "imagePullSecrets": [{"name": "a"}, {"name": "c"}]}).values():
                self.assertEqual(pod["spec"]["imagePullSecrets"], [{"name": name} for name in "abc"])
                for container in pod["spec"]["containers"] + pod["spec"].get("initContainers", []):
                    self.assertEqual((container["image"], container["imagePullPolicy"]),
                                     (f"{registry or 'mirror.example/all/'}team/fencelock:1.0", policy or "Never"))

    def test_a_parent_may_name_one_pull_secret_without_a_list(self):
        for given in "a", {"name": "a", "create": True}:
            self.assertEqual(self.pods({"global": {"imagePullSecrets": given}})["node"]["spec"]["imagePullSecrets"], [{"name": "a"}])

    def test_globals_in_the_forms_of_other_charts_are_ignored(self):
        plain = self.render({})
        for other in None, "", True, 1, {"url": "a"}, [None, ["a"], {"name": {}}], "{{ .Release.Name }}":
            for given in other, dict.fromkeys(("imageRegistry", "imagePullSecrets", "imagePullPolicy"), other):
                self.assertEqual(self.render({"global": given}), plain, given)

    def test_traffic_stays_in_its_zone_only_on_request(self):
        for name, (_, services, _, _) in zip(VALUES, self.each()):
            self.assertEqual(services["fencelock"].get("trafficDistribution"), "PreferClose" if name == "parent in a mesh" else None)

    def test_no_rule_of_the_chart_can_strand_a_node(self):
        for values in {}, PLATFORM:
            spec = self.pods(values)["node"]["spec"]
            self.assertEqual(list(spec["affinity"]["podAntiAffinity"]), [PREFERRED])
            self.assertEqual([one["whenUnsatisfiable"] for one in spec["topologySpreadConstraints"]], ["ScheduleAnyway"])

    def test_a_change_of_any_value_of_the_nodes_changes_their_revision(self):
        changes = [{}, {"commonLabels": {"a": "b"}}, *({key: value} for key, value in PLATFORM.items())]
        revisions = {self.pods(values)["node"]["metadata"]["annotations"]["fencelock/revision"] for values in changes}
        self.assertEqual(len(revisions), len(changes))

    def test_the_platform_may_choose_the_user(self):
        for pod in self.pods({"podSecurityContext": {"runAsUser": "", "runAsGroup": None, "fsGroup": ""}}).values():
            self.assertEqual(pod["spec"]["securityContext"], {"runAsNonRoot": True, "fsGroupChangePolicy": "OnRootMismatch",
                                                              "seccompProfile": {"type": "RuntimeDefault"}})

    def test_a_partial_security_context_keeps_the_rest(self):
        def given(number):
            return {"podSecurityContext": {"supplementalGroups": [number]},
                    "securityContext": {"capabilities": {"add": [f"CAP{number}"]}}}
        common = {"podSecurityContext": {"supplementalGroups": [1], "runAsGroup": ""},
                  "securityContext": given(1)["securityContext"] | {"privileged": False}}
        for component, pod in self.pods(common | {"jobs": given(2), "backup": given(3)}).items():
            number = {"check": 2, "apply": 2, "backup": 3}.get(component, 1)
            context, container = pod["spec"]["securityContext"], pod["spec"]["containers"][0]["securityContext"]
            self.assertEqual([context.get(key) for key in ("runAsUser", "runAsGroup", "fsGroup", "supplementalGroups")],
                             [65532, None, 65532, [number]], component)
            self.assertEqual(container["capabilities"], {"add": [f"CAP{number}"], "drop": ["ALL"]}, component)
            self.assertIs(container.get("privileged"), False, component)

    def test_the_scout_asks_for_the_resources_of_the_jobs(self):
        """A LimitRange may refuse any others."""
        for values in {}, {"jobs": {"resources": {"requests": {"cpu": "10m"}}}}:
            pods = self.pods(values)
            self.assertEqual(*(pods[kind]["spec"]["containers"][0]["resources"] for kind in ("scout", "apply")))

    def test_all_pods_but_the_jobs_use_the_service_account(self):
        for account, name in ({}, None), ({"name": "mine"}, "mine"), ({"create": True}, "fencelock"):
            values = {"serviceAccount": account | {"annotations": {"role": 1}}}
            self.assertEqual({kind: pod["spec"].get("serviceAccountName") for kind, pod in self.pods(values).items()},
                             dict.fromkeys(("node", "scout", "backup"), name) | dict.fromkeys(("check", "apply"), "fencelock-jobs"))
            created = {one["metadata"]["name"]: one["metadata"]["annotations"].get("role")
                       for one in self.resources(values) if one["kind"] == "ServiceAccount"}
            self.assertEqual(created, {"fencelock-jobs": None} | ({name: "1"} if "create" in account else {}))

    def test_common_labels_and_annotations_reach_all_but_the_immutable_claims(self):
        wave = "argocd.argoproj.io/sync-wave"
        values = VALUES["platform"] | VALUES["TLS by cert-manager"] | {"restore": VALUES["restore"]["restore"]}
        for one in self.resources(values | {"commonAnnotations": {"owner": "us", wave: -5}}):
            spec = one.get("spec", {})
            for metadata in one["metadata"], spec.get("jobTemplate", one)["metadata"]:
                annotations = metadata["annotations"]
                self.assertEqual((metadata["labels"]["cost"], annotations["owner"]), ("locks", "us"))
                self.assertEqual(annotations.get(wave) == "-5", annotations.get("argocd.argoproj.io/hook") != "PreSync")
            for claim in spec.get("volumeClaimTemplates", []):
                self.assertEqual(claim["metadata"], {"name": "data"})

    def test_a_label_of_the_chart_is_refused_by_name(self):
        label = {"app.kubernetes.io/component": "a"}
        for values in {"commonLabels": label}, {"podLabels": label}, {"jobs": {"podLabels": label}}:
            with self.assertRaises(subprocess.CalledProcessError) as refusal:
                self.render(values, stderr=subprocess.PIPE)
            self.assertIn("remove app.kubernetes.io/component", refusal.exception.stderr)

    def test_a_value_that_needs_its_default_cannot_be_null(self):
        for name, values in (("nodeTimeout", {"nodeTimeout": None}),
                             ("backup.keep", {"backup": {"schedule": "@daily", "keep": None}}),
                             ("backup.size", {"backup": {"schedule": "@daily", "size": None}})):
            with self.assertRaises(subprocess.CalledProcessError) as refusal:
                self.render(values, stderr=subprocess.PIPE)
            self.assertIn(f"{name} has no value: set it", refusal.exception.stderr)

    def test_closed_ports_stay_open_to_the_jobs_and_backups(self):
        [policy] = (one for one in self.rendered["platform"] if one["kind"] == "NetworkPolicy")
        given, own = policy["spec"]["ingress"][0]["from"]
        self.assertEqual(given, {"namespaceSelector": {}})
        for pod in self.pods(VALUES["platform"]).values():
            self.assertTrue(matches(own["podSelector"]["matchLabels"], pod["metadata"]["labels"]))
        self.assertNotIn("NetworkPolicy", self.render(VALUES["restore"] | {"networkPolicy": {"enabled": False}}))

    def test_the_account_of_the_jobs_is_refused_for_the_nodes(self):
        for create in True, False:
            with self.assertRaises(subprocess.CalledProcessError) as refusal:
                self.render({"serviceAccount": {"create": create, "name": "fencelock-jobs"}}, stderr=subprocess.PIPE)
            self.assertIn("choose another serviceAccount.name", refusal.exception.stderr)

    def test_the_job_looks_at_each_object_that_a_parent_could_replace(self):
        without_policy = self.resources(VALUES["restore"] | {"networkPolicy": {"enabled": False}})
        for resources in *self.rendered.values(), without_policy:
            lasting = {f"{one['apiVersion']}:{re.sub('y$', 'ie', one['kind'].lower())}s/{one['metadata']['name']}": one
                       for one in resources if "helm.sh/hook" not in one["metadata"].get("annotations", {})}
            nodes = lasting.pop("apps/v1:statefulsets/fencelock")
            self.assertCountEqual(nodes["metadata"]["annotations"]["fencelock/objects"].split(), lasting)

    def test_the_jobs_have_the_rights_that_they_need_and_no_others(self):
        pods = [f"fencelock-{i}" for i in range(1, 6)]  # even with three nodes: there may have been five
        needs = [("apps", "statefulsets", ["fencelock"], "get delete"),
                 ("apps", "statefulsets/scale", ["fencelock-scout"], "patch"),
                 ("apps", "controllerrevisions", ["*"], "get"),
                 ("discovery.k8s.io", "endpointslices", ["*"], "list"),
                 ("", "pods", pods, "get patch delete"),
                 ("", "pods", ["fencelock-scout-0"], "get"),
                 ("", "pods/eviction", pods, "create"),
                 ("", "persistentvolumeclaims", [f"data-{pod}" for pod in pods] + ["fencelock-backups"], "get patch"),
                 ("", "persistentvolumeclaims", ["*"], "create"),
                 ("", "configmaps", ["fencelock-cluster"], "get patch"),
                 ("", "configmaps", ["*"], "create")]
        needed = {(group, kind, name, verb) for group, kind, names, verbs in needs for name in names for verb in verbs.split()}
        for name, resources in self.rendered.items():
            for_ca = {("", "secrets", "*", "create")} if name != "open" and "tls" not in VALUES[name] else set()
            found = {(one["kind"], one["metadata"]["name"]): one for one in resources}
            objects = found["StatefulSet", "fencelock"]["metadata"]["annotations"]["fencelock/objects"]
            examined = {(*parts, "get") for parts in re.findall(r"(?:(\S+)/)?v1:(\w+)/(\S+)", objects)}
            binding = found["RoleBinding", "fencelock-jobs"]
            granted = {right for rule in found["Role", binding["roleRef"]["name"]]["rules"] for right in itertools.product(
                rule["apiGroups"], rule["resources"], rule.get("resourceNames", ["*"]), rule["verbs"])}
            self.assertEqual(granted, needed | examined | for_ca)
            for job in "fencelock-check", "fencelock-apply":
                account = found["Job", job]["spec"]["template"]["spec"]["serviceAccountName"]
                self.assertEqual(binding["subjects"], [{"kind": "ServiceAccount", "name": account}])

    def test_a_rollback_runs_the_jobs_of_a_change_without_its_restore(self):
        def rollback_jobs(values):
            return [(hook, one["spec"]) for one in self.resources(values) if one["kind"] == "Job"
                    for hook in one["metadata"]["annotations"]["helm.sh/hook"].split(",") if "rollback" in hook]

        plain = rollback_jobs(VALUES["restore"] | {"restore": {}})
        self.assertEqual([hook for hook, _ in plain], ["pre-rollback", "post-rollback"])
        self.assertEqual(rollback_jobs(VALUES["restore"]), plain)

    def test_each_job_runs_at_its_moment_with_the_values_that_concern_it(self):
        values = {"nodes": 3, "nodeTimeout": "7m", "storage": {"size": "5Gi", "class": "fast"},
                  "backup": {"schedule": "@daily", "size": "9Gi"},
                  "restore": {"cluster": "0123456789abcdef", "file": "a.flb", "options": ["--old-ttl=5m"]}}
        found = {(one["kind"], one["metadata"]["name"]): one for one in self.resources(values | VALUES["TLS by cert-manager"])}
        revision = found["StatefulSet", "fencelock"]["spec"]["template"]["metadata"]["annotations"]["fencelock/revision"]
        for verb, option, *hooks in (("check", "--cert-manager", "pre-install,pre-upgrade", "PreSync"),
                                     ("apply", "--check-zones", "post-install,post-upgrade", "Sync")):
            job = found["Job", f"fencelock-{verb}"]
            container, = job["spec"]["template"]["spec"]["containers"]
            self.assertEqual([job["metadata"]["annotations"][f"{by}/hook"] for by in ("helm.sh", "argocd.argoproj.io")], hooks)
            self.assertIn(hooks[0], found["Role", "fencelock-jobs"]["metadata"]["annotations"]["helm.sh/hook"])
            self.assertCountEqual(container["command"][2:], [
                verb, option, "--release=fencelock", f"--revision={revision}", "--nodes=3", "--wait=7m", "--volume-size=5Gi",
                "--storage-class=fast", "--backup-size=9Gi", "--restore-cluster=0123456789abcdef",
                "--restore-from=/backups/a.flb", "--restore-option=--old-ttl=5m", "--"])
            self.assertLessEqual({f"--peer-name={i}=fencelock" for i in range(1, 7)}, set(container["args"]))

    def test_each_selector_of_the_page_excludes_other_charts_and_releases(self):
        page = (PACKAGING / "../../docs/operations/kubernetes.md").read_text()
        self.assertEqual(set(re.findall(r" -l (app\S+)", page)),
                         {"app.kubernetes.io/name=fencelock,app.kubernetes.io/instance=fencelock"})

    def test_all_fields_exist_and_have_the_right_type(self):
        self.assertEqual(type_errors(sum(self.rendered.values(), [])), "")

    def test_a_misspelled_field_is_found(self):
        job = json.loads(json.dumps(next(r for r in self.rendered["defaults"] if r["kind"] == "Job")))
        job["spec"]["template"]["spec"]["containers"][0]["volumeMount"] = []
        self.assertIn("\"volumeMount\"' does not exist in type 'IContainer'", type_errors([job]))

    def test_selectors_match_the_nodes_only(self):
        for found, services, node, job in self.each():
            selectors = [service["selector"] for service in services.values()]
            selectors += [found["StatefulSet"]["selector"]["matchLabels"], found["PodDisruptionBudget"]["selector"]["matchLabels"],
                          found["NetworkPolicy"]["podSelector"]["matchLabels"]]
            selectors += [spread["labelSelector"]["matchLabels"] for spread in node["spec"]["topologySpreadConstraints"]]
            for selector in selectors:
                self.assertTrue(matches(selector, node["metadata"]["labels"]))
                self.assertFalse(matches(selector, job["metadata"]["labels"]))

    def test_the_job_reaches_the_port_for_nodes(self):
        for found, _, _, job in self.each():
            allowed = found["NetworkPolicy"]["ingress"][1]["from"][0]["podSelector"]["matchLabels"]
            self.assertTrue(matches(allowed, job["metadata"]["labels"]))

    def test_all_ports_exist(self):
        for found, services, node, _ in self.each():
            container = node["spec"]["containers"][0]
            ports = {port["name"]: port["containerPort"] for port in container["ports"]}
            for port in sum((service["ports"] for service in services.values()), []):
                self.assertEqual(ports[port["name"]], port["port"])
            names = [container[probe]["httpGet"]["port"] for probe in ("startupProbe", "livenessProbe", "readinessProbe")]
            names += [endpoint["port"] for endpoint in found.get("ServiceMonitor", {}).get("endpoints", [])]
            self.assertLessEqual(set(names), set(ports))

    def test_the_peers_are_the_pods(self):
        for found, services, _, job in self.each():
            nodes = found["StatefulSet"]
            self.assertIn(nodes["serviceName"], services)
            names = [f"fencelock-{number}" for number in range(nodes["ordinals"]["start"],
                                                               nodes["ordinals"]["start"] + nodes["replicas"])]
            self.assertEqual([option for option in job["spec"]["containers"][0]["args"] if option.startswith("--peer=")],
                             [f"--peer={i}={name}.{nodes['serviceName']}:3363" for i, name in enumerate(names, start=1)])

    def test_the_certificate_has_the_name_that_nodes_expect(self):
        found, _, node, _ = list(self.each())[list(VALUES).index("TLS by cert-manager")]
        self.assertIn(f"--peer-name=5={found['Certificate']['dnsNames'][0]}", node["spec"]["containers"][0]["args"])

    def test_the_certificate_has_each_name_of_the_service(self):
        found, *_ = list(self.each())[list(VALUES).index("TLS by cert-manager")]
        page = (PACKAGING / "../../docs/operations/kubernetes.md").read_text()
        self.assertIn("fencelock.default.svc.cluster.local", found["Certificate"]["dnsNames"])
        self.assertEqual(found["Certificate"]["ipAddresses"], ["127.0.0.1"])  # of kubectl port-forward
        self.assertEqual(re.search(r"--host (\S+)", page)[1].split(","), [*found["Certificate"]["dnsNames"], "127.0.0.1"])

    def test_fencelockd_accepts_all_options(self):
        """With the files of the Secrets."""
        subprocess.run([TOOL, "cert", "tls", "--host", "fencelock", "--dir", self.directory], check=True,
                       stdout=subprocess.DEVNULL)
        for _, _, node, job in self.each():
            self.check_config(node["spec"]["containers"][0])
            self.check_config(job["spec"]["containers"][0])

    def test_the_text_of_each_value_stays_text(self):
        def render(text):
            return list(documents(self.render({
                "image": text, "storage": {"size": text, "class": text}, "accessSecret": text, "adminKey": text,
                "access": "cluster",
                "tls": {"secret": text, "issuer": {"name": text}}, "serviceMonitor": True, "nodeTimeout": text,
                "redisSecret": {"name": text, "passwordKey": text, "sentinelPasswordKey": text},
                "backup": {"schedule": text, "claim": text}, "config": {"http_host": text, "zone": text},
                "podLabels": {"b": text}, "podAnnotations": {"a": text}, "nodeSelector": {"a": text},
                "priorityClassName": text, "commonLabels": {"a": text}, "service": {"annotations": {"a": text}},
                "restore": {"cluster": "unknown", "file": text, "options": [text]}})))

        plain = without_revision(render("WORD"))
        for text in "2026", "no", "a, b} #c":
            self.assertEqual(without_revision(render(text)), plain.replace("WORD", text))

    def test_the_name_of_the_release_stays_text(self):
        chart = shutil.copytree(CHART, self.directory / "renamed")
        values = VALUES["everything"] | VALUES["TLS by cert-manager"] | {"restore": VALUES["restore"]["restore"]}

        def render(name):  # render.go names the release after the chart
            (chart / "Chart.yaml").write_text(json.dumps({"name": name, "appVersion": "1.0.0"}))
            return without_revision(list(documents(self.render(values, chart=chart))))
        plain = render("WORD")
        for name in "2026", "no", "null":
            self.assertEqual(render(name), plain.replace("WORD", name))

    def test_http_host_adds_to_the_names_of_the_service(self):
        text = self.render({"config": {"http_host": "locks.example.com"}})
        self.assertIn('.svc.cluster.local,locks.example.com"\n', text)
        self.assertNotIn("--http-host", text)

    def test_the_password_for_redis_comes_from_a_secret(self):
        text = self.render({"redisSecret": {"name": "cache", "passwordKey": "word"},
                            "config": {"redis": "cache:6379", "trusted_network": True}})
        pod = next(one for one in documents(text) if one and one["kind"] == "StatefulSet")["spec"]["template"]["spec"]
        node = pod["containers"][0]
        self.assertIn({"name": "redis", "secret": {"secretName": "cache"}}, pod["volumes"])
        mount = next(mount["mountPath"] for mount in node["volumeMounts"] if mount["name"] == "redis")
        self.assertIn(f"--redis-password-file={mount}/word", node["args"])
        (self.directory / "word").write_text("secret")
        self.check_config({**node, "args": [option.replace(mount, str(self.directory)) for option in node["args"]]})

    def check_config(self, container):
        environment = {variable["name"]: variable.get("value", "1") for variable in container["env"]}
        environment["FENCELOCK_DIR"] = "/var/lib/fencelock"  # the image sets it
        environment["FENCELOCK_DEFAULT_LISTEN"] = "*:3362"  # and this, so the node must be closed to strangers
        options = [option.replace("/etc/fencelock", str(self.directory)) for option in container["args"]]
        done = subprocess.run([DAEMON, "--check-config", "--node-id=1", *options], env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        known = subprocess.run([DAEMON, "--help"], capture_output=True, text=True).stdout
        for name in environment:
            if name.startswith("FENCELOCK_") and name[10:] not in (*OF_THE_TOOL, "DEFAULT_LISTEN"):
                self.assertIn(f"--{name[10:].lower().replace('_', '-')} ", known)

    def test_unknown_values_are_refused(self):
        check = jsonschema.Draft7Validator(json.loads((CHART / "values.schema.json").read_text())).is_valid
        self.assertTrue(check(yaml.safe_load((CHART / "values.yaml").read_text())))
        for values in VALUES.values():
            self.assertTrue(check(values), values)
        for values in ({"accesSecret": "a"}, {"tls": {"secrets": "a"}}, {"nodes": 4}, {"config": {"rules": ["a"]}},
                       {"jobs": {"toleration": []}}, {"serviceAccount": {"names": "a"}}, {"service": {"trafficDistribution": "PreferClosed"}}):
            self.assertFalse(check(values), values)

    def test_a_schedule_needs_five_fields(self):
        """Kubernetes would refuse it only after the check has removed nodes and enlarged volumes."""
        check = jsonschema.Draft7Validator(json.loads((CHART / "values.schema.json").read_text())).is_valid
        right, wrong = ["", "0 */6 * * *", "@daily", "@every 90m"], ["0 */6 * *", "0 0 */6 * * *", "daily"]
        self.assertEqual([each for each in right + wrong if check({"backup": {"schedule": each}})], right)

    def test_the_values_of_the_last_release_work_without_the_new_defaults(self):
        """As with `helm upgrade --reuse-values`, which also keeps the release's own request for memory and options."""
        chart = shutil.copytree(CHART, self.directory / "reused")
        shutil.copy(f"{released.source(released.last())}/packaging/kubernetes/fencelock/values.yaml", chart)
        old = yaml.safe_load((chart / "values.yaml").read_text())
        for name in "defaults", "everything":
            config = old["config"] | VALUES[name].get("config", {})
            values = VALUES[name] | {"resources": old["resources"], "config": config}
            self.assertEqual(self.render(values, chart=chart), self.render(values))

    def test_only_the_peers_depend_on_the_number_of_nodes(self):
        three, five = (next(documents(re.sub(r" *- --peer=.*\n", "", self.render(
            VALUES["everything"] | {"nodes": nodes}, "nodes.yaml"))))["spec"]["template"] for nodes in (3, 5))
        self.assertEqual(three, five)

    def test_an_order_sets_a_directory_aside_once_and_deletes_nothing(self):
        volume = self.directory / "volume"
        (volume / "lost+found").mkdir(parents=True)

        def start(content, **orders):
            """Whether the node finds its file."""
            (volume / "identity").write_text(content)
            tool("kubernetes", "prepare", env={"FENCELOCK_DIR": str(volume), "FENCELOCK_NODE_ID": "4", **orders})
            return (volume / "identity").exists()
        self.assertTrue(start("first", SET_ASIDE_5="1"))
        self.assertFalse(start("first", SET_ASIDE_4="1"))
        self.assertTrue(start("second", SET_ASIDE_4="1"))
        self.assertFalse(start("second", SET_ASIDE_4="2"))
        self.assertEqual({file.parent.name: file.read_text() for file in volume.glob("*/identity")},
                         {"previous-1": "first", "previous-2": "second"})
        self.assertTrue((volume / "lost+found").exists())

    def test_the_notes_say_what_is_open(self):
        notes = {name: self.render(values, "NOTES.txt") for name, values in VALUES.items()}
        self.assertEqual([notes[name].count("WARNING") for name in ("open", "TLS from a Secret", "everything")], [2, 1, 0])
        self.assertNotIn("WARNING", notes["defaults"])
        self.assertIn("fencelock team add", notes["defaults"])

    def test_only_its_owner_can_read_a_secret_that_the_notes_or_the_page_save(self):
        text = self.render({}, "NOTES.txt") + (PACKAGING / "../../docs/operations/kubernetes.md").read_text()
        commands = re.findall(r"(?m)^.*fencelock team (?:add|rotate) .*>.*$", text.replace("\\\n", ""))
        self.assertEqual(len(commands), 3)
        for command in commands:
            with tempfile.TemporaryDirectory() as directory:
                subprocess.run(["sh", "-ec", f"kubectl() {{ echo secret; }}; {command}"], cwd=directory, umask=0o022, check=True)
                self.assertEqual([file.stat().st_mode & 0o777 for file in pathlib.Path(directory).iterdir()], [0o600], command)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1] + sys.argv[3:], verbosity=2)
