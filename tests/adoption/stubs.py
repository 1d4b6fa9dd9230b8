"""Stands in for the clients with which the drivers call OpenStack. Older releases use the services' own clients, and newer ones the SDK."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import catalog
from catalog import Json


class Resource(dict[str, Any]):
    """The clients' resources have both keys and attributes."""

    def __getattr__(self, name: str) -> Any:
        try:
            return self[name]
        except KeyError:
            raise AttributeError(name) from None


def listing(resources: list[Json]) -> Callable[..., list[Resource]]:
    return lambda **_filters: [Resource(resource) for resource in resources]


def install(clients: Any, kubernetes: str) -> list[Json]:
    """Replaces the methods of Magnum's `OpenStackClients`. Returns the list to which new server groups are added."""
    server_groups: list[Json] = []
    images = catalog.images(kubernetes)
    volume_types = [{"name": name} for name in catalog.VOLUME_TYPES]

    def find_image(ident: str, **_options: bool) -> Resource:
        return Resource(catalog.find(images, ident))

    def create_server_group(name: str, policies: list[str]) -> Resource:
        server_groups.append({"id": catalog.id_of(name), "name": name, "policies": policies, "policy": policies[0]})
        return Resource(server_groups[-1])

    def list_services(type: str) -> list[Resource]:
        return [] if type.startswith("share") else [Resource(enabled=True)]

    credentials = SimpleNamespace(create=lambda **_fields: Resource(id="credential", secret="secret"))
    services = {
        "keystone": SimpleNamespace(
            client=SimpleNamespace(application_credentials=credentials, services=SimpleNamespace(list=list_services))
        ),
        "glance": SimpleNamespace(
            find_image=find_image,
            images=SimpleNamespace(get=find_image, list=lambda filters: [find_image(filters["name"])]),
        ),
        "nova": SimpleNamespace(
            flavors=SimpleNamespace(list=listing(catalog.flavors())),
            server_groups=SimpleNamespace(list=listing(server_groups), create=create_server_group),
        ),
        "cinder": SimpleNamespace(volume_types=SimpleNamespace(list=listing(volume_types), default=lambda: Resource(volume_types[0]))),
        "neutron": SimpleNamespace(networks=listing(catalog.networks()), subnets=listing(catalog.subnets())),
        "url_for": "https://keystone.invalid/v3",
        "cinder_region_name": "RegionOne",
    }
    for name, service in services.items():
        setattr(clients, name, lambda _self, service=service, **_options: service)
    return server_groups
