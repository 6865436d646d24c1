"""The caller's side of ``Executor``: turns functions, variables and files into tasks, which ``_worker`` runs."""
