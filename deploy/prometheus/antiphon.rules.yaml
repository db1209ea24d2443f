# Alerts for gateways. They recognise gateways by the metric antiphon_info and not by the name of a
# job. Give the job "honor_labels: true", and a scrape interval of a minute or less. Each alert has a
# case in antiphon.tests.yaml: make test-rules.
#
# Comments that begin with "#:" are the advice in docs/reference/alerts.md, which is generated from this file.
groups:
  - name: antiphon
    rules:
      # The sites whose hub allows them to be off. A hub is never among them, because the [spokes] of
      # one of its sites could otherwise silence the alerts about it.
      - record: region:antiphon_region_away:excused
        expr: |-
          group by (fabric, region) (antiphon_region_away * on (instance, job) group_left (fabric) antiphon_info{exported_region=""})
          unless on (fabric, region)
          (last_over_time(antiphon_info[3d]) and on (instance, job) last_over_time(antiphon_hub[3d]) == 1)
      - alert: AntiphonLabelsRenamed
        #: Other alerts name the wrong regions. Set [`honor_labels: true`](docs/maintain.md#monitor-with-prometheus) for
        #: the job, and test the file with `promtool check config prometheus.yml`.
        expr: |-
          group by (job) (antiphon_info{exported_region!=""} or antiphon_info{exported_gateway!=""} or antiphon_info{exported_fabric!=""})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Prometheus renames the labels of gateways in job {{ $labels.job }}'
          description: 'Its targets have a label region, gateway or fabric, so other alerts name the wrong place or do not fire. Set honor_labels: true for the job.'
      # Three days, so that an alert from Friday evening still fires on Monday morning. A region
      # that was taken out of service fires for as long: silence it.
      - alert: AntiphonRegionDown
        #: The region's clients reach only their own nodes. Run `systemctl status antiphon-gateway`, and start a
        #: gateway. If one runs, `/readyz` shows what it waits for. See [A region cannot be
        #: reached](docs/troubleshoot.md#a-region-cannot-be-reached).
        expr: |-
          group by (fabric, region) (last_over_time(antiphon_info[3d]))
          unless
          group by (fabric, region) ((antiphon_joined == 1) * on (instance, job) group_left (fabric, region) antiphon_info)
          unless on (fabric, region) region:antiphon_region_away:excused
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Region {{ $labels.region }} is lost: none of its gateways works'
          description: 'Its clients reach only their own nodes, and its nodes get no requests from elsewhere. Run antiphon status at its gateways.'
      # A gateway that only observes sends nothing, and regions that only observe carry nothing.
      - alert: AntiphonRegionUnreachable
        #: Messages for that region [wait](docs/reference/delivery.md#how-long-messages-wait), and are then dropped. Run
        #: `antiphon routes REGION --all`, and `antiphon links`, which shows why a link is down. If only this gateway is
        #: cut off, drain it, because a sibling has a route.
        expr: |-
          (antiphon_region_reachable == 0 unless on (instance, job) antiphon_observes == 1)
          * on (instance, job) group_left (fabric, gateway) antiphon_info
          unless on (instance, job) (antiphon_info and on (fabric, region) region:antiphon_region_away:excused)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Region {{ $labels.region }} is lost for gateway {{ $labels.gateway }}'
          description: 'Messages for that region wait for five seconds and are dropped (no-route). Run antiphon routes --all and antiphon check.'
      # Three days, as above. In that time an address can pass from one gateway to another, as with
      # pods. The gateway that was last seen there counts.
      - alert: AntiphonGatewayDown
        #: If another gateway of its region fails too, the region may be cut off. Run `antiphon gateways`, and start the
        #: gateway. If it is gone for good, [forget it](docs/regions.md#forget-a-destroyed-gateway).
        expr: |-
          (up == 0)
          * on (instance, job) group_left (fabric, region, gateway)
          topk by (instance, job) (1,
            max by (instance, job, fabric, region, gateway) (max_over_time(timestamp(antiphon_info)[3d:1m]))
          )
          unless on (fabric, region) region:antiphon_region_away:excused
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} does not answer'
          description: 'If another gateway of its region fails too, the region is lost. Messages that a killed gateway held are in doubt at the others.'
      - alert: AntiphonNoSpare
        #: The next failure or restart cuts the region off. Run `antiphon gateways`. Start a second gateway, or let it
        #: forward if it only observes. The alert does not fire for a site, or for a broker with a single server.
        expr: |-
          count by (fabric, region) (
            (antiphon_joined == 1 unless on (instance, job) antiphon_observes == 1)
            * on (instance, job) group_left (fabric, region) antiphon_info
          ) < 2
          unless on (fabric, region) (antiphon_info and on (instance, job) antiphon_needs_spare == 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Region {{ $labels.region }} has one working gateway'
          description: 'The next restart cuts the region off. Run two or more in each region.'
      # The list of a gateway that has just started grows for a moment, which is no loss.
      - alert: AntiphonNodesLeft
        #: Run `antiphon nodes --missing --since 1h`. If the nodes used the same server, look at that broker. Otherwise
        #: look at what has changed on the nodes, such as an upgrade. If you have made the region smaller, silence the
        #: alert for ten minutes.
        expr: |-
          max by (fabric, region) (
            antiphon_nodes{state="connected"} * on (instance, job) group_left (fabric, region) antiphon_info
          )
          < 0.9 *
          max by (fabric, region) (
            max_over_time(antiphon_nodes{state="connected"}[10m]) * on (instance, job) group_left (fabric, region) antiphon_info
          )
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'More than 10 % of the nodes of region {{ $labels.region }} left within 10 minutes'
          description: '{{ $value }} nodes are still connected. antiphon nodes --missing names the others, with the broker that they were connected to.'
      - alert: AntiphonNotJoined
        #: Its siblings do its work meanwhile. `antiphon status` shows what the gateway waits for.
        expr: |-
          (antiphon_joined == 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} runs, but takes no messages'
          description: 'Its /readyz shows the reason: no broker, no route to any region, or a drain that does not finish.'
      - alert: AntiphonBrokerAway
        #: Its siblings do its work meanwhile, if they are connected. `antiphon status` shows the reason.
        expr: |-
          (antiphon_broker_up == 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} has no connection to its broker'
          description: 'Other gateways of the region do its work, if they are connected. Run antiphon status, and read the log.'
      - alert: AntiphonBrokerSlow
        #: Messages wait for the broker. Run `antiphon status`, and look at the load of the broker's machines.
        expr: |-
          histogram_quantile(0.9, sum by (instance, job, le) (rate(antiphon_broker_barrier_seconds_bucket[5m])))
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The broker of gateway {{ $labels.gateway }} takes more than a second to confirm'
          description: 'One confirmation in ten takes longer than {{ $value | humanizeDuration }}, and messages wait for it. Check the load of the broker.'
      - alert: AntiphonSlowConsumer
        #: Replies were lost. [Use batches](docs/requirements.md#large-answers), or add a gateway. With
        #: `nats-server`, you can also raise [`max_pending`](docs/reference/broker.md#memory-and-connections).
        expr: |-
          (increase(antiphon_broker_lagged_total[15m]) > 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'The broker disconnected gateway {{ $labels.gateway }} because it read too slowly'
          description: 'Messages were lost (antiphon_broker_lost_messages_total). Ask in batches. If the broker has the memory, raise its max_pending or add a gateway.'
      - alert: AntiphonLinkDown
        #: Messages take another route, if there is one. `antiphon links -o wide` shows why the link is down.
        expr: |-
          (antiphon_link_up == 0)
          * on (instance, job) group_left (fabric) antiphon_info
          unless on (instance, job) (antiphon_info and on (fabric, region) region:antiphon_region_away:excused)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The link to gateway {{ $labels.gateway }} of region {{ $labels.region }} is down'
          description: 'Seen from {{ $labels.instance }}. Messages take another route, if there is one: antiphon links, antiphon routes --all.'
      - alert: AntiphonLinkFlaps
        #: `antiphon links -o wide` shows why; see also [bad WAN links](docs/reference/networks.md#what-you-see). If
        #: messages can go through a third region, `antiphon link down REGION` keeps them off these links.
        expr: |-
          (antiphon_link_suppressed == 1)
          * on (instance, job) group_left (fabric) antiphon_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The link to gateway {{ $labels.gateway }} of region {{ $labels.region }} flaps'
          description: 'Seen from {{ $labels.instance }}. It is used as a last resort until it has been stable for a while.'
      - alert: AntiphonRoutesUnsettled
        #: Round trips vary a lot, or links come and go. Look at `antiphon links --sort rtt`, and set fixed costs with
        #: `[link] costs`.
        expr: |-
          (rate(antiphon_route_changes_total[10m]) > 0.2)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'The routes of gateway {{ $labels.gateway }} keep changing'
          description: 'They change more than once in five seconds. Links come and go, or their round trips vary: antiphon links --sort rtt.'
      - alert: AntiphonMessagesLost
        #: `antiphon drops` explains [each reason](docs/reference/drops.md), and shows examples. `antiphon requests ID`
        #: follows one request.
        expr: |-
          sum by (fabric, region, gateway, reason, to) (
            (rate(antiphon_drops_total{reason=~"no-route|queue-full|expired|hop-limit|visited|transit-refused|broker-away|payload-too-large|publish-denied|malformed|token-invalid|frame-too-large|verifier-busy|account-full"}[5m]) > 0)
            * on (instance, job) group_left (fabric, region, gateway) antiphon_info
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} drops messages{{ if $labels.to }} for region {{ $labels.to }}{{ end }}: {{ $labels.reason }}'
          description: '{{ $value | humanize }} a second, for five minutes. Run antiphon drops and antiphon requests.'
      - alert: AntiphonInDoubt
        #: A gateway was killed while it held messages. They are not sent again, so look at `antiphon requests`, and
        #: repeat important ones yourself.
        expr: |-
          sum by (fabric, region, gateway, to) (
            (
              delta(antiphon_units_in_doubt[15m]) > 0
              unless delta(antiphon_units_in_doubt[15m]) <= delta(antiphon_units_in_doubt_away[15m])
            )
            * on (instance, job) group_left (fabric, region, gateway) antiphon_info
          )
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'Messages are in doubt for region {{ $labels.to }}'
          description: '{{ $value | humanize }} within 15 minutes at gateway {{ $labels.gateway }}: a gateway was killed with messages that it held, or receipts do not arrive.'
      - alert: AntiphonQueueFills
        #: That region is slower than the messages for it: its broker is slow, or the bandwidth is too small. Look at
        #: `antiphon links --sort rtt`.
        expr: |-
          (antiphon_queue_bytes > on (instance, job) group_left () (0.5 * antiphon_queue_limit_bytes))
          * on (instance, job) group_left (fabric, gateway) antiphon_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The queue for region {{ $labels.region }} is more than half full'
          description: '{{ $value | humanize1024 }}B wait at gateway {{ $labels.gateway }}. Messages that do not fit are dropped (queue-full).'
      # Three alerts for antiphon_alarms. The first is critical: the alarm does harm, and an
      # operator can end it. It also covers the kinds that no alert names.
      - alert: AntiphonAlarm
        #: Requests miss nodes, or reach nodes that they should not. Run `antiphon status`, and look up [the
        #: alarm](docs/reference/alarms.md).
        expr: |-
          (antiphon_alarms{kind!~"foreign-list|monitor-slow|dns-slow|log-not-written|disk-stalled|natively-joined|peer-misbehaves|origin-unsigned|halted|link-ordered-down|certificate-not-renewed"} > 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Gateway {{ $labels.gateway }} raises the alarm {{ $labels.kind }}'
          description: 'Requests miss nodes, or reach nodes that they should not. Run antiphon status for details.'
      - alert: AntiphonAttention
        #: Run `antiphon status`, and look up [the alarm](docs/reference/alarms.md).
        expr: |-
          (antiphon_alarms{kind=~"foreign-list|monitor-slow|dns-slow|log-not-written|disk-stalled|natively-joined|peer-misbehaves|origin-unsigned"} > 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} raises the alarm {{ $labels.kind }}'
          description: 'It can wait until the morning. Run antiphon status for details.'
      - alert: AntiphonOrdered
        #: `antiphon halt list` shows who gave the order, why, and until when.
        expr: |-
          (antiphon_alarms{kind=~"halted|link-ordered-down"} > 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: info
        annotations:
          summary: 'An operator has halted requests or disabled a link at gateway {{ $labels.gateway }}: {{ $labels.kind }}'
          description: 'antiphon halt list shows who ordered it, why and until when.'
      - alert: AntiphonIdentityRefused
        #: `antiphon check` shows the address or the caller, and the reason. A gateway or an intruder has connected with
        #: a bad certificate, or the signature of a [caller of another
        #: region](docs/reference/vouching.md#see-what-is-signed) was not accepted. A load balancer that spreads one
        #: address over several gateways causes this too. Health checks do not, because they present no certificate.
        expr: |-
          sum by (fabric, region, gateway, place, kind) (
            (rate(antiphon_identity_refusals_total{kind!~".*-timeout|removed"}[5m]) > 0)
            * on (instance, job) group_left (fabric, region, gateway) antiphon_info
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} refuses identities ({{ $labels.place }}: {{ $labels.kind }})'
          description: 'A peer or a caller presents an invalid certificate or signature. Possible causes are an unknown system, a wrong CA and a wrong clock.'
      - alert: AntiphonCertificateEndsThisMonth
        #: The certificate has been due for renewal for a day. `antiphon status` shows it. Find out what should [renew
        #: it](docs/certificates.md#renew-certificates).
        expr: |-
          (
            antiphon_certificate_expiry_timestamp_seconds - time() < 30 * 86400
            unless
            antiphon_certificate_expiry_timestamp_seconds - time() >= antiphon_certificate_lifetime_seconds / 6
          )
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1d
        labels:
          severity: info
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of gateway {{ $labels.gateway }} expires within a month'
          description: '{{ $value | humanizeDuration }} are left, less than a sixth of its lifetime, and it was not renewed for a day. Check the service that should renew it.'
      - alert: AntiphonCertificateEndsSoon
        #: `antiphon status` shows the certificate. Find out what should [renew
        #: it](docs/certificates.md#renew-certificates).
        expr: |-
          (
            antiphon_certificate_expiry_timestamp_seconds - time() < 7 * 86400
            unless
            antiphon_certificate_expiry_timestamp_seconds - time() >= antiphon_certificate_lifetime_seconds / 12
          )
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of gateway {{ $labels.gateway }} expires within a week'
          description: '{{ $value | humanizeDuration }} are left, less than a twelfth of its lifetime. Check the service that should renew it. A gateway reads renewed files by itself.'
      - alert: AntiphonCertificateEnds
        #: [Renew it](docs/certificates.md#renew-certificates), which needs no restart.
        #: `antiphon identity show /etc/antiphon/gateway.pem` shows a certificate. If Vault issues it, the line
        #: `renewal` of `antiphon status` shows why it was not renewed.
        expr: |-
          (
            antiphon_certificate_expiry_timestamp_seconds - time() < 86400
            unless
            antiphon_certificate_expiry_timestamp_seconds - time() >= antiphon_certificate_lifetime_seconds / 24
          )
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of gateway {{ $labels.gateway }} expires within a day'
          description: '{{ $value | humanizeDuration }} are left, less than a twenty-fourth of its lifetime. When it expires, its connections are closed.'
      - alert: AntiphonCaEndsSoon
        #: `antiphon identity dependents CA-FILE` lists what still needs the CA. [Change
        #: it](docs/certificates.md#change-the-ca), or remove it if nothing depends on it.
        expr: |-
          (antiphon_ca_expiry_timestamp_seconds - time() < 30 * 86400)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'The CA {{ $labels.ca }} of gateway {{ $labels.gateway }} expires within a month, or has expired'
          description: 'Every certificate below it becomes invalid with it. antiphon identity dependents lists what still needs it.'
      - alert: AntiphonCaEnds
        #: `antiphon status` shows what the CA is used for. The quickest repair is a new certificate for the CA [with
        #: its old name and key](docs/certificates.md#cas-that-expire).
        expr: |-
          (antiphon_ca_expiry_timestamp_seconds{needed="true"} - time() < 86400)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Gateway {{ $labels.gateway }} needs the CA {{ $labels.ca }}, which expires within a day, or has expired'
          description: 'Without it, links, the broker connection or callers are refused. antiphon status shows what it is used for.'
      - alert: AntiphonCertificateNotRenewed
        #: The line `renewal` of `antiphon status` names the [kind of
        #: problem](deploy/vault/README.md#when-something-is-wrong).
        expr: |-
          (antiphon_alarms{kind="certificate-not-renewed"} > 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} gets no new certificate from Vault'
          description: 'The old one stays in use until it expires. antiphon status shows the reason, for example that Vault is sealed.'
      - alert: AntiphonCertificateRefused
        #: `antiphon status` names the file and the reason. Correct it before the next restart, because the old
        #: certificate is only in memory.
        expr: |-
          (antiphon_certificate_refused == 1)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} refuses its renewed {{ $labels.certificate }} certificate'
          description: 'The old one stays in use. antiphon status shows the file and the reason.'
      - alert: AntiphonRevocationsOld
        #: Certificates that were revoked since are still accepted. Replace the files of `[link] tls.crl`.
        expr: |-
          (antiphon_revocation_list_next_update_timestamp_seconds < time())
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} has an outdated CRL of {{ $labels.issuer }}'
          description: 'Certificates that were revoked since are still accepted. Replace the files of [link] tls.crl.'
      - alert: AntiphonPolicyRefused
        #: The old policy is still in force. `antiphon policy check policy.toml` lists the mistakes in the new one.
        expr: |-
          (antiphon_policy_refused == 1)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} could not read its newest policy'
          description: 'The old policy stays in force. antiphon policy show lists the problems.'
      - alert: AntiphonInterestIncomplete
        #: A monitoring endpoint of the broker does not answer. `antiphon check` shows which, and why. Until it answers,
        #: requests for one node go to every region, and those for service agents stay in theirs.
        expr: |-
          (antiphon_interest_complete == 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} cannot read all servers of its broker'
          description: 'Until it can, requests for one node go to every region, and requests to service agents stay in theirs. antiphon check shows the reason (BROK-022).'
      - alert: AntiphonBucketBehind
        #: Run `antiphon status`, and [look up the reason](docs/tools/buckets.md#watch-the-copies).
        expr: |-
          (antiphon_bucket_lag_seconds > 60)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
          unless on (fabric, region) region:antiphon_region_away:excused
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'Bucket {{ $labels.bucket }} is not up to date at gateway {{ $labels.gateway }}'
          description: 'Nodes keep reading the values that their region has. antiphon status shows the reason.'
      - alert: AntiphonBucketDiffers
        #: Run `antiphon status`, and [look up the reason](docs/tools/buckets.md#watch-the-copies).
        expr: |-
          (antiphon_bucket_differing_keys > 0)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Some keys of bucket {{ $labels.bucket }} are not copied at gateway {{ $labels.gateway }}'
          description: 'antiphon status names one of them, with the reason. After a restore, the copy waits for your consent.'
      - alert: AntiphonOutOfFiles
        #: Raise the limit, under systemd with `LimitNOFILE`, before it is reached.
        expr: |-
          (process_open_fds / process_max_fds > 0.8)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} has nearly reached its limit of open files'
          description: '{{ $value | humanizePercentage }} of the limit. Raise LimitNOFILE.'
      - alert: AntiphonOutOfMemory
        #: [Raise the limit](docs/requirements.md#memory) before it is reached. A gateway that is killed leaves its
        #: messages in doubt.
        expr: |-
          (process_resident_memory_bytes / on (instance, job) antiphon_memory_limit_bytes > 0.9)
          * on (instance, job) group_left (fabric, region, gateway) antiphon_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} has nearly reached its memory limit'
          description: '{{ $value | humanizePercentage }} of the limit. Above the limit it is killed, and the messages that it holds are in doubt.'
      # The operands are summed to the same labels, because they would not match otherwise. Drops
      # are summed before the increase: the series of a region begins with its first drop, which an
      # increase does not count.
      - alert: AntiphonDefect
        #: Please report it, with the log and the file from `antiphon archive FILE`.
        expr: |-
          sum by (fabric, region, gateway) (
            (
              sum by (instance, job) (increase(antiphon_broker_overflows_total[1h]))
              + sum by (instance, job) (increase(antiphon_link_overflows_total[1h]))
              + (
                increase(sum by (instance, job) (antiphon_drops_total{reason="internal"})[1h:1m])
                or 0 * sum by (instance, job) (antiphon_joined)
              )
              > 0
            )
            * on (instance, job) group_left (fabric, region, gateway) antiphon_info
          )
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: 'Gateway {{ $labels.gateway }} has a bug'
          description: 'Please report it, with an archive (antiphon archive FILE).'
      - alert: AntiphonVersionsDiffer
        #: `antiphon gateways -o wide` shows the release of each gateway. Finish the
        #: [upgrade](docs/maintain.md#upgrade).
        expr: |-
          count by (fabric) (count by (fabric, version) (antiphon_info)) > 1
        for: 1d
        labels:
          severity: info
        annotations:
          summary: 'Fabric {{ $labels.fabric }} runs {{ $value }} releases'
          description: 'A release works with the one before it. Finish the upgrade.'
