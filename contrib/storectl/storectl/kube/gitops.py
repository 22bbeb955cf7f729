"""Recognizes the objects that a controller keeps equal to a repository."""

from storectl.kube.objects import Object, annotation, entries, label

MANAGERS = {
    "argocd-application-controller": "Argo CD",
    "argocd-controller": "Argo CD",
    "configsync.gke.io": "Config Sync",
    "fleetagent": "Fleet",
    "helm-controller": "Flux",
    "kustomize-controller": "Flux",
}
FLUX_LABELS = {
    "kustomize.toolkit.fluxcd.io": "Kustomization",
    "helm.toolkit.fluxcd.io": "HelmRelease",
}


def application_of(value: Object | None) -> str | None:
    """Name the controller, with the unit that it synchronizes if the object tells that."""
    if tracking := annotation(value, "argocd.argoproj.io/tracking-id"):
        return f"Argo CD application {tracking.partition(':')[0]}"
    for prefix, kind in FLUX_LABELS.items():
        if name := label(value, f"{prefix}/name"):
            return f"Flux {kind} {label(value, f'{prefix}/namespace')}/{name}"
    for entry in entries(value, "metadata", "managedFields"):
        if controller := MANAGERS.get(str(entry.get("manager"))):
            instance = label(value, "app.kubernetes.io/instance") if controller == "Argo CD" else ""
            return f"{controller} application {instance}" if instance else controller
    return None
