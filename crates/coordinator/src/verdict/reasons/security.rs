//! What `health` can find about certificates and callers, and what each finding means.

crate::reasons! {
    Security:

    CertificateEnded "certificate_ended" Unwell {
        meaning: "The certificate of a member, or that of its CA, has expired. Open connections \
            go on, but new ones fail.",
        advice: "Replace the files that `tls.cert` and `tls.key` name, or `tls.ca` if the CA has \
            expired. The member uses the new files within a second, without a restart. See [renew \
            certificates](security.md#renew-certificates).",
    }

    CertificateEnds "certificate_ends" Warning {
        meaning: "The certificate of a member, of its CA, or of a connected client expires within \
            `tls.warn_days`, by default 21 days.",
        advice: "For a member, replace the files that `tls.cert` and `tls.key` name, or `tls.ca`; \
            it needs no restart. Give a client a new certificate, and restart it. See [renew \
            certificates](security.md#renew-certificates).",
    }

    CertificateUnusable "certificate_unusable" Warning {
        meaning: "The certificate files of a member have changed, and the new ones cannot be \
            used. The member keeps its previous certificate for now, but would fail at its next \
            start.",
        advice: "Fix the file that the finding names before you restart that member. `quorate \
            config show --config FILE` checks the files.",
    }

    Insecure "insecure" Warning {
        meaning: "The group has certificates or users, but a member does not enforce them fully. \
            It runs with `insecure` or `auth.ignore_auth_enable`, or it has no certificate of its \
            own.",
        advice: "If the member has no certificate, set `tls.ca`, `tls.cert` and `tls.key`. Remove \
            `insecure` once all clients use TLS and have credentials, and \
            `auth.ignore_auth_enable` once root can log in again. See [enable TLS on a running \
            group](security.md#enable-tls-on-a-running-group).",
    }

    CallsRefused "calls_refused" Warning {
        meaning: "A client keeps sending a call that a limit refuses, such as a write above \
            `etcd_request_max_bytes`. Milvus only logs that and tries again, so a part of it may \
            stand still. The finding ends a minute after the last refusal. Below level 11, only \
            the member that the client calls reports it.",
        advice: "Find out why the client sends so much. If a setting has the limit, the finding \
            prints the `quorate settings set` that lets the call through.",
    }

    KeyNearLimit "key_near_limit" Warning {
        meaning: "Within the last hour, a key has grown beyond four fifths of \
            `etcd_request_max_bytes`. If it goes on growing, it can no longer be written.",
        advice: "Find out why it grows. To gain time, run the `quorate settings set` that the \
            finding prints.",
    }

    CallerTurnedAway "caller_turned_away" Note {
        meaning: "In the last minute, the member that you asked refused a caller that was over \
            one of the `limits` keys, that it had no [memory](etcd-space.md#memory) for, or whose \
            address is not in `milvus.allow`.",
        advice: "If the caller misbehaves, fix it. Otherwise add memory, or change the key that \
            the finding names in the member's [configuration](configuration.md#security) and send \
            the member SIGHUP.",
    }
}
