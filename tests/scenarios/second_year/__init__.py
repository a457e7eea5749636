"""A hardened cluster with everything attached, its maintenance tasks, and the checks that follow each task."""
