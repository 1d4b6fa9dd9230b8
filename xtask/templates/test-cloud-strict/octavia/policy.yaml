# As by default up to 2024.2, a project's member needs a role of Octavia's own.
load-balancer:read: role:admin or (project_id:%(project_id)s and (role:load-balancer_member or role:load-balancer_observer))
load-balancer:read-quota: rule:load-balancer:read
load-balancer:write: role:admin or (project_id:%(project_id)s and role:load-balancer_member)
