"""The dnf plugin. It is installed as quorate.py.

dnf only logs a plugin that fails to import, or that raises anything but its own error type, and then installs the packages.
This file therefore imports nothing but dnf, and turns every failure of the real check into that error.
"""

import dnf


class Quorate(dnf.Plugin):  # type: ignore[misc]  # dnf has no type annotations
    name = "quorate"

    def pre_transaction(self) -> None:
        try:
            packages = list(self.base.transaction.install_set)
            # Removing packages, this one included, must work even if the check is broken.
            if packages:
                import quorate_dnf

                quorate_dnf.check(self.read_config(self.base.conf).get("main", "command"), packages)
        except dnf.exceptions.Error:
            raise
        except (Exception, SystemExit) as error:
            raise dnf.exceptions.Error(f"Quorate cannot check the transaction: {error!r}") from error
