"""Stands in for a sync of Argo CD with pruning, by its manual ("Helm", "Sync Phases and Waves").

Argo CD renders a chart with `helm template`, so templates learn nothing from Kubernetes. It applies the result with
`kubectl apply`, by phase, wave, kind and name. Each wave begins when the previous one is healthy."""
import itertools
import json

import yaml

from rig import PATIENCE, output

PHASES = ["PreSync", "Sync", "PostSync"]
PHASE_OF_HELM_HOOK = {"pre-install": "PreSync", "pre-upgrade": "PreSync",
                      "post-install": "PostSync", "post-upgrade": "PostSync"}
KINDS = ["NetworkPolicy", "PodDisruptionBudget", "ServiceAccount", "ConfigMap", "Role", "RoleBinding", "Service",
         "StatefulSet", "Job", "CronJob"]


def annotation(manifest, *names):
    """The values of the first of these annotations that the manifest has."""
    annotations = manifest["metadata"].get("annotations", {})
    return next((annotations[name].split(",") for name in names if name in annotations), [])


def hook_phases(manifest):
    of_helm = {PHASE_OF_HELM_HOOK[hook] for hook in annotation(manifest, "helm.sh/hook") if hook in PHASE_OF_HELM_HOOK}
    return set(annotation(manifest, "argocd.argoproj.io/hook")) or of_helm


def is_deleted(manifest, policy, helm_policy):
    """Helm's policy counts too, even beside that of Argo CD."""
    return (policy in annotation(manifest, "argocd.argoproj.io/hook-delete-policy")
            or helm_policy in annotation(manifest, "helm.sh/hook-delete-policy"))


def name_of(manifest):
    return f"{manifest['kind']}/{manifest['metadata']['name']}"


def is_ignored(manifest):
    """Argo CD has no phase for some of Helm's hooks, such as those of a rollback."""
    return annotation(manifest, "helm.sh/hook") and not hook_phases(manifest)


def waves_of(manifests):
    """A hook of the phase Sync shares its wave with the ordinary resources."""
    tasks = [((PHASES.index(phase), int(wave)), manifest) for manifest in manifests if not is_ignored(manifest)
             for phase in hook_phases(manifest) or {"Sync"}
             for wave in annotation(manifest, "argocd.argoproj.io/sync-wave", "helm.sh/hook-weight") or [0]]
    tasks.sort(key=lambda task: (task[0], KINDS.index(task[1]["kind"]), name_of(task[1])))
    return [[manifest for _, manifest in wave] for _, wave in itertools.groupby(tasks, lambda task: task[0])]


class Application:
    def __init__(self, release):
        """`release`: a test of procedures.py."""
        self.release, self.resources = release, set()

    def sync(self, chart, values):
        """Returns the log of the Job that has failed; empty: none."""
        rendered = output(self.release.helm_program, "template", chart, "--name-template=fencelock", "--include-crds",
                          f"--namespace={self.release.kubelet.namespace}", "--values=-", input=json.dumps(values),
                          env={"HOME": str(self.release.dir)})
        manifests = list(filter(None, yaml.safe_load_all(rendered)))
        self.release.kubectl("apply", "--dry-run=client", "-f", "-", input=rendered)
        for wave in waves_of(manifests):
            if not all(map(hook_phases, wave)):
                self.prune({name_of(one) for one in manifests if not hook_phases(one)})
            self.delete(name_of(one) for one in wave if is_deleted(one, "BeforeHookCreation", "before-hook-creation"))
            self.release.kubectl("apply", "-f", "-", input=yaml.dump_all(wave))
            if failure := self.await_health(wave):
                return failure
        self.delete(name_of(one) for one in manifests if is_deleted(one, "HookSucceeded", "hook-succeeded"))
        return ""

    def prune(self, wanted):
        self.delete(self.resources - wanted)
        self.resources = wanted

    def delete(self, names):
        if names := list(names):
            self.release.kubectl("delete", "--ignore-not-found", "--cascade=foreground", *names)

    def await_health(self, wave):
        for job in (one for one in wave if one["kind"] == "Job"):
            if not self.release.await_job(job["metadata"]["name"]):
                return self.release.kubectl("logs", name_of(job))
        for nodes in (one for one in wave if one["kind"] == "StatefulSet" and one["spec"]["replicas"]):
            self.release.kubectl("wait", name_of(nodes), f"--timeout={PATIENCE}s",
                                 f"--for=jsonpath={{.status.readyReplicas}}={nodes['spec']['replicas']}")
        return ""
