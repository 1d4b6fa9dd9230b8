"""Rally's context `ca_certs` writes bytes to a text file, so no scenario that needs it can start. This one differs only in that."""

from rally.task import context
from rally_openstack.task.contexts.magnum.ca_certs import CaCertGenerator


@context.configure(name="text_ca_certs", platform="openstack", order=490)
class TextCaCerts(CaCertGenerator):
    """Creates a client certificate for each tenant's cluster."""

    def _generate_csr_and_key(self) -> dict[str, str]:
        return {name: pem.decode() for name, pem in super()._generate_csr_and_key().items()}
