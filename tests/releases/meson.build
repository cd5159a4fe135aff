# Programs and data of the released commits (docs/versions.md).
