internal import MarbleCluster
internal import MarbleDB

extension NodeSetting {
    package var declaration: Declaration {
        switch self {
        case .endpoint:
            Declaration(
                placeholder: "HOST:PORT", standard: "**required**",
                text: "Where this node listens, as it is written in {node_endpoints}.",
                details: "See [addresses](../operations/operating.md#ports-and-addresses)")
        case .nodeEndpoints:
            Declaration(
                kind: .list, placeholder: "HOST:PORT,HOST:PORT,…",
                standard: "**required** without `join`",
                text: "All nodes of the cluster, the same and in the same order on each.",
                details:
                    "A node's ID is its place, from 1. The list doesn't count any more once the [members have changed](../operations/operating.md#change-the-members)"
            )
        case .newCluster:
            Declaration(
                kind: .boolean, standard: "false",
                text:
                    "Begin a new cluster with a majority of {node_endpoints}; for one node, at its first start only.",
                details:
                    "See [begin without all nodes](../operations/operating.md#begin-without-all-nodes)"
            )
        case .join:
            Declaration(
                placeholder: "HOST:PORT",
                text:
                    "Any node of a running cluster that this one joins, instead of {node_endpoints}.",
                details:
                    "With an empty `data_dir` it becomes [a new member](../operations/operating.md#change-the-members); later starts pass over the setting"
            )
        case .witness:
            Declaration(
                kind: .boolean, standard: "false",
                text: "Join as a witness, which votes and keeps no tables.",
                details:
                    "See [a third vote without a third copy](../operations/operating.md#a-third-vote-without-a-third-copy); needs `join`. Later starts pass over the setting"
            )
        case .clusterID:
            Declaration(
                placeholder: "NAME", standard: "**required**",
                text: "The cluster's name, the same on all nodes.",
                details: "1 to 255 bytes without spaces. Nodes of other clusters are refused")
        case .dataDirectory:
            Declaration(
                placeholder: "DIR", standard: "**required**",
                text: "The directory of this node's data.",
                details: "It is made where it is missing"
            )
        case .advertisedEndpoint:
            Declaration(
                placeholder: "HOST:PORT", standard: "`endpoint`",
                text: "Where clients reach this node, if not by its endpoint.",
                details:
                    "As behind NAT, or in a container. All nodes name it in flights; among themselves they use the endpoint"
            )
        case .electionTimeout:
            Declaration(
                kind: .number(1...3_600_000), placeholder: "MS",
                standard: "\(NodeConfiguration.electionTimeoutDefault.wholeMilliseconds)",
                text: "How long a follower waits for its leader before an election.",
                details:
                    "It may wait up to twice that. At least twice the heartbeat interval, so that one lost heartbeat doesn't start an election. After a leader's process has ended, one or two heartbeats are enough"
            )
        case .heartbeatInterval:
            Declaration(
                kind: .number(1...3_600_000), placeholder: "MS",
                standard: "\(NodeConfiguration.heartbeatIntervalDefault.wholeMilliseconds)",
                text: "How often a leader says that it is there.")
        case .snapshotDistance:
            Declaration(
                kind: .number(1...Int.max), placeholder: "ENTRIES",
                standard: "\(NodeConfiguration.snapshotDistanceDefault)",
                text: "How many entries are applied between two snapshots.",
                details:
                    "After 64 MiB of them the next one comes earlier. One that would hold more than 1 MiB of rows mostly waits until they are in files",
                canChange: true)
        case .enablePreVote:
            Declaration(
                kind: .boolean, standard: "true",
                text: "Ask before an election whether it can be won.")
        case .leaseReads:
            Declaration(
                kind: .boolean, standard: "false",
                text: "A leader answers reads without asking the others.",
                details:
                    "It does while it knows that nobody else leads. Takes effect when all nodes have it. After the leader's process has ended, writes go on after one to two election timeouts instead of a few heartbeats. The nodes' clocks may run at most 10 % faster or slower than each other, and no machine may be suspended and go on, or a read may miss the latest writes"
            )
        case .leaderPriority:
            Declaration(
                kind: .number(0...1000), placeholder: "NUMBER", standard: "0",
                text: "A leader hands over to a node that has a higher one.",
                details:
                    "Once that has caught up, and also after `marble members transfer`; up to 1000. May differ from node to node",
                canChange: true)
        case .transferBytesPerSecond:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES", standard: "0, no limit",
                text: "How fast this node sends snapshots and tables' files.",
                details:
                    "To all nodes that catch up and all backups together. Keep it well above what clients write, or a node never catches up",
                canChange: true)
        case .messageByteCountMax:
            Declaration(
                kind: .number(64 << 10...NodeConfiguration.messageByteCountMaxLimit),
                placeholder: "BYTES", standard: "\(NodeConfiguration.messageByteCountMaxDefault)",
                text: "Larger requests are refused.",
                details:
                    "From 65536 up to the default (a batch of 1 GiB, and what is around it). Requests that have arrived in part, and batches of more than 16 MiB that wait to be written, share twice this much memory (2 GiB by default), but at least 512 MiB"
            )
        case .memoryByteCountMax:
            Declaration(
                kind: .number(DatabaseConfiguration.memoryByteCountMin...Int.max),
                placeholder: "BYTES", standard: "a quarter of the machine's or container's",
                text: "How much memory new rows may take until they are in files.",
                details:
                    "At least \(DatabaseConfiguration.memoryByteCountMin). Whoever writes faster than the disk is slowed from half of it on, or from 512 MiB on",
                canChange: true)
        case .changesByteCountMax:
            Declaration(
                kind: .number(1 << 20...Int.max), placeholder: "BYTES",
                standard: "\(DatabaseConfiguration().changesByteCountMax)",
                text: "How much memory the newest changes may take that clients can go back to.",
                details:
                    "At least \(1 << 20). See [changes](../usage/changes.md#how-far-back). Up to four times as much while connected clients haven't taken them",
                canChange: true)
        case .logLevel:
            Declaration(
                placeholder: "LEVEL", standard: "info",
                text: "trace, debug, info, notice, warning, error or critical.", canChange: true)
        case .logLevels:
            Declaration(
                kind: .list, placeholder: "COMPONENT=LEVEL,…",
                text:
                    "Levels of single parts, such as raft=debug. Parts are node, flight.server, flight.client, raft, log, calls and audit.",
                canChange: true)
        case .sqlLibraryPath:
            Declaration(
                placeholder: "FILE", standard: "beside `marble`, else the system's",
                text: "DuckDB's library, which SQL needs.",
                details: "[Where to get it](../usage/sql.md#set-it-up)")
        case .sqlMemoryByteCountMax:
            Declaration(
                kind: .number(128 << 20...Int.max), placeholder: "BYTES",
                standard: "a quarter of the machine's or container's",
                text: "How much memory all SQL statements together may take.",
                details:
                    "At least \(128 << 20). A quarter is for those over tables of up to 2 million rows, the rest for larger ones",
                canChange: true)
        case .sqlSpillByteCountMax:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES",
                standard: "four times `sql_memory_bytes`",
                text: "How much of large joins and sorts may lie on the disk.",
                details: "In `data_dir`, while a statement runs", canChange: true)
        case .sqlStatementCountMax:
            Declaration(
                kind: .number(1...1024), placeholder: "COUNT",
                standard: "\(NodeSQL().statementCountMax)",
                text: "How many SQL statements run at a time, each with a thread; others wait.",
                canChange: true)
        case .enableSSL:
            Declaration(
                kind: .boolean, standard: "false",
                text: "Speak TLS, to clients and to the other nodes.",
                details: "Plaintext is then refused")
        case .tlsCertificatePath:
            Declaration(
                placeholder: "FILE", standard: "required with `enable_ssl`",
                text: "This node's certificate chain (PEM).",
                details: "[For its names](../operations/security.md#set-it-up)")
        case .tlsKeyPath:
            Declaration(
                placeholder: "FILE", standard: "required with `enable_ssl`",
                text: "The certificate's key (PEM).")
        case .tlsRootCertificatesPath:
            Declaration(
                placeholder: "FILE", standard: "the system's",
                text: "The authorities that sign the certificates of nodes and clients (PEM).")
        case .tlsClientAuthentication:
            Declaration(
                placeholder: "WHAT", standard: "none",
                text: "Whether clients show a certificate: none, optional or required.")
        case .accessListPath:
            Declaration(
                placeholder: "FILE",
                text: "The access list; with it, every call needs credentials.",
                details: "[Its format](../formats/access-list.md)")
        case .jwtKeysPath:
            Declaration(
                placeholder: "FILE",
                text:
                    "The keys of an issuer of JSON web tokens; with it, every call needs credentials.",
                details: "A public key in PEM, or a JWKS")
        case .jwtIssuer:
            Declaration(
                placeholder: "TEXT", standard: "any", text: "What iss of a JSON web token must be.")
        case .jwtAudience:
            Declaration(
                placeholder: "TEXT", standard: "the cluster's name",
                text: "What aud of a JSON web token must hold.",
                details: "By default a token may also have no `aud`")
        case .sessionKeyPath:
            Declaration(
                placeholder: "FILE", standard: "one of each node's own",
                text: "A secret that all nodes share, for logins that are good on all of them.",
                details: "At least 32 bytes")
        case .peerTokenPath:
            Declaration(
                placeholder: "FILE",
                text: "A file with the token by which the other nodes know this one.")
        }
    }
}
