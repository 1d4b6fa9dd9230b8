"""Does the one thing that Octavia's worker leaves undone with a network driver that does nothing: removes the port of a balancer that is gone."""
import os
import time

import openstack

cloud = openstack.connect(auth_url=os.environ["JEROBOAM_TEST_KEYSTONE"], password=os.environ["JEROBOAM_TEST_KEYSTONE_PASSWORD"],
                          username="admin", project_name="admin", user_domain_id="default", project_domain_id="default")
seen = set()
while True:
    time.sleep(2)
    try:
        for port in cloud.network.ports(device_owner="Octavia"):
            balancer = cloud.load_balancer.find_load_balancer(port.device_id.removeprefix("lb-"))
            # The port of a new balancer is there before the balancer is.
            if balancer and balancer.provisioning_status != "DELETED":
                seen.add(port.id)
            elif port.id in seen:
                cloud.network.delete_port(port)
    except Exception as error:  # A service that is starting or busy is asked again.
        print(error, flush=True)
