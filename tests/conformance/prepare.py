"""Changes the test OpenStack for the suites.

usage: prepare.py register URL   put URL into the catalog as container-infra, and create the image to upgrade to
       prepare.py unregister     remove it from the catalog
"""

import sys

from keystoneauth1.adapter import Adapter

from session import KEYSTONE, REGION, login

admin = login("admin")


def unregister() -> None:
    for service in admin.get(f"{KEYSTONE}/services?type=container-infra").json()["services"]:
        admin.delete(f"{KEYSTONE}/services/{service['id']}")


def register(url: str) -> None:
    service = admin.post(f"{KEYSTONE}/services", json={"service": {"type": "container-infra", "name": "magnum"}}).json()["service"]
    for interface in ("public", "internal"):
        endpoint = {"service_id": service["id"], "interface": interface, "region_id": REGION, "url": url}
        admin.post(f"{KEYSTONE}/endpoints", json={"endpoint": endpoint})


def create_image(name: str) -> None:
    glance = Adapter(admin, service_type="image")
    if glance.get(f"/v2/images?name={name}").json()["images"]:
        return
    image = {"name": name, "disk_format": "raw", "container_format": "bare", "visibility": "public", "os_distro": "fedora-atomic"}
    image_id = glance.post("/v2/images", json=image).json()["id"]
    glance.put(f"/v2/images/{image_id}/file", data=bytes(1024), headers={"Content-Type": "application/octet-stream"})


if __name__ == "__main__":
    if sys.argv[1] == "register":
        create_image("atomic-next")
        unregister()
        register(sys.argv[2])
    else:
        unregister()
