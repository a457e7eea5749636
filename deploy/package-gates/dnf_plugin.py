"""The dnf plugin. It is installed as quorate.py.

dnf only logs a plugin that fails to import, or that raises anything but its own error type, and then installs the packages.
This file therefore imports only dnf and the standard library, and turns every failure of the real check into that error.
"""

import configparser
from typing import Any

import dnf


class Quorate(dnf.Plugin):  # type: ignore[misc]  # dnf has no type annotations
    name = "quorate"

    @classmethod
    def read_config(cls, conf: Any) -> Any:
        """dnf reads `enabled` before every command, and an error would stop removals too. A damaged file leaves the plugin on."""
        try:
            parser = super().read_config(conf)
            parser.getboolean("main", "enabled")
        except Exception:
            return configparser.ConfigParser()
        return parser

    def pre_transaction(self) -> None:
        try:
            packages = list(self.base.transaction.install_set)
            # Removing packages, this one included, must work even if the check is broken.
            if packages:
                import quorate_dnf

                quorate_dnf.check(super().read_config(self.base.conf).get("main", "command"), packages)
        except dnf.exceptions.Error:
            raise
        except (Exception, SystemExit) as error:
            raise dnf.exceptions.Error(f"Quorate cannot check the transaction: {error!r}") from error
