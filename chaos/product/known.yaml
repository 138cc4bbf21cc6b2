# The open bugs that the test can find, by their IDs in ../shared/bugs. It has itself found those with N, which are described only
# here. Whoever fixes one removes its entry.
#
# A violation is known if it has one of a symptom's `checks`, every pattern of `when` matches one of its circumstances, and none of
# `unless` does. `|` separates alternatives. result.json lists the circumstances: the API, the options, the episode's steps, the
# mistakes in force, and what the client asked for. The first entry that matches counts. `consequences` are like symptoms, but
# too general to count as finding the bug.
#
# `history` must show the failure, or else the run fails.

D2:
  summary: Neither a plan nor a rollout notices that the health endpoint fails.
  symptoms:
    - {checks: [failed-after-plan, failed-after-rollout], when: [client balancer, own removed-route]}
  history:
    steps: [enable health, apply, check, remove shop main, plan-and-apply]

D5:
  summary: A rollout completes although its restriction refuses everyone.
  symptoms:
    - {checks: [failed-after-rollout], when: [own lockout, got 401 | got 403]}
  history:
    steps: [protect shop admin nobody, roll-out everywhere, finish-rollout]

D3:
  summary: A rollout completes although a route or a hostname with few requests fails.
  symptoms:
    - {checks: [failed-after-rollout], when: [own *-backend | own lockout | own removed-route]}
    - {checks: [failed-after-rollout], when: [client user-tls, bad-certificate]}
  history:
    steps: [set-backend shop checkout wrong, roll-out everywhere, finish-rollout]

D7:
  summary: A backend that hangs or answers 503 never fails over.
  symptoms:
    - {checks: [never-served], when: [failing over, break-backend * hang | break-backend * 503]}
  history:
    options: [separate-parts]
    steps: [enable failover, apply, check, break-backend shop admin east 503]
