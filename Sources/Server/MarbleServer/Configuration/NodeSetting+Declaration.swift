internal import MarbleCluster
internal import MarbleDB

extension NodeSetting {
    package var declaration: Declaration {
        switch self {
        case .endpoint:
            Declaration(
                placeholder: "HOST:PORT", standard: "**required**",
                text:
                    "The address that this node listens on, exactly as it appears in {node_endpoints}.",
                details:
                    "See [Ports and addresses](../operations/deployment.md#ports-and-addresses)")
        case .nodeEndpoints:
            Declaration(
                kind: .list, placeholder: "HOST:PORT,HOST:PORT,…",
                standard: "**required** without `join`",
                text: "The initial members of the cluster, in the same order on every node.",
                details:
                    "A node's ID is its position in the list, starting at 1. After a [membership change](../operations/membership.md), the stored membership takes precedence"
            )
        case .newCluster:
            Declaration(
                kind: .boolean, standard: "false",
                text:
                    "Bootstrap a new cluster with only a majority of {node_endpoints}; set it on one node, for its first start only.",
                details:
                    "See [Bootstrap with a majority](../operations/deployment.md#bootstrap-with-a-majority)"
            )
        case .join:
            Declaration(
                placeholder: "HOST:PORT",
                text:
                    "Join a running cluster through this node, instead of specifying {node_endpoints}.",
                details:
                    "A node with an empty `data_dir` becomes [a new member](../operations/membership.md#add-a-node). Ignored on later starts"
            )
        case .witness:
            Declaration(
                kind: .boolean, standard: "false",
                text: "Join as a witness, which votes but stores no tables.",
                details:
                    "Requires `join`, and is ignored on later starts. See [Witness nodes](../operations/witness.md)"
            )
        case .clusterID:
            Declaration(
                placeholder: "NAME", standard: "**required**",
                text: "The cluster name, identical on all nodes.",
                details: "1 to 255 bytes, without spaces. Nodes of other clusters are rejected")
        case .dataDirectory:
            Declaration(
                placeholder: "DIR", standard: "**required**",
                text: "The node's data directory.",
                details: "Created if it does not exist"
            )
        case .advertisedEndpoint:
            Declaration(
                placeholder: "HOST:PORT", standard: "`endpoint`",
                text:
                    "The address that clients use to reach this node, if it differs from the endpoint.",
                details:
                    "Needed with NAT or containers. Flight endpoints contain this address; traffic between nodes uses `endpoint`"
            )
        case .listenHost:
            Declaration(
                placeholder: "HOST", standard: "the host of `endpoint`",
                text: "The address to listen on, such as 0.0.0.0 or :: for all interfaces.",
                details:
                    "The port is that of `endpoint`. Needed for `kubectl port-forward`, which connects to a pod's loopback interface"
            )
        case .enablePostgres:
            Declaration(
                kind: .boolean, standard: "true",
                text: "Serve PostgreSQL's protocol on the node's port.")
        case .postgresDialectDatabases:
            Declaration(
                kind: .list, placeholder: "NAME,NAME,…",
                text: "The database names whose connections begin in the dialect postgresql.",
                details:
                    "`*` stands for all names. A client's own value of [`marble.dialect`](sql/settings.md#postgresqls-settings) takes precedence"
            )
        case .allowedHosts:
            Declaration(
                kind: .list, placeholder: "HOST,HOST,…",
                text:
                    "Further host names by which browsers may reach a node that has neither TLS nor authentication.",
                details:
                    "IP addresses, `localhost` and the hosts of `endpoint` and `advertised_endpoint` are always allowed. Other names are refused to prevent DNS rebinding; `*` allows all"
            )
        case .electionTimeout:
            Declaration(
                kind: .number(1...3_600_000), placeholder: "MS",
                standard: "\(NodeConfiguration.electionTimeoutDefault.wholeMilliseconds)",
                text:
                    "How long a follower waits without hearing from the leader before it starts an election.",
                details:
                    "The actual wait is randomized up to twice this value. Must be at least twice the heartbeat interval, so that one lost heartbeat does not start an election. See [Failover time](../operations/deployment.md#failover-time)"
            )
        case .heartbeatInterval:
            Declaration(
                kind: .number(1...3_600_000), placeholder: "MS",
                standard: "\(NodeConfiguration.heartbeatIntervalDefault.wholeMilliseconds)",
                text: "The interval between the leader's heartbeats.")
        case .snapshotDistance:
            Declaration(
                kind: .number(1...Int.max), placeholder: "ENTRIES",
                standard: "\(NodeConfiguration.snapshotDistanceDefault)",
                text: "The number of log entries applied between snapshots.",
                details:
                    "A snapshot is taken earlier after 64 MiB of entries. A snapshot that would contain more than 1 MiB of rows is usually deferred until the rows are flushed to table files",
                canChange: true)
        case .enablePreVote:
            Declaration(
                kind: .boolean, standard: "true",
                text: "Run a pre-vote round before starting an election.")
        case .leaseReads:
            Declaration(
                kind: .boolean, standard: "false",
                text:
                    "Let the leader serve linearizable reads under a lease, without contacting a quorum.",
                details:
                    "Takes effect once all nodes enable it. Slows failover and depends on bounded clock drift; see [Lease reads](../operations/deployment.md#lease-reads)"
            )
        case .leaderPriority:
            Declaration(
                kind: .number(0...1000), placeholder: "NUMBER", standard: "0",
                text:
                    "Election priority: the leader transfers leadership to a node with a higher value.",
                details:
                    "From 0 to 1000, and may differ between nodes. The transfer happens once that node has caught up, even after `marble members transfer`",
                canChange: true)
        case .transferBytesPerSecond:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES", standard: "0, no limit",
                text: "The rate limit for snapshots and table files that this node sends.",
                details:
                    "Shared by all catching-up nodes and backups. Keep it well above the write throughput, or a lagging node never catches up",
                canChange: true)
        case .messageByteCountMax:
            Declaration(
                kind: .number(64 << 10...NodeConfiguration.messageByteCountMaxLimit),
                placeholder: "BYTES", standard: "\(NodeConfiguration.messageByteCountMaxDefault)",
                text: "The maximum size of a request message.",
                details:
                    "From 65536 up to the default, which fits a 1 GiB batch and its framing. A message must also fit in the [memory account](../internals/memory.md#the-account)"
            )
        case .memoryByteCountMax:
            Declaration(
                kind: .number(DatabaseConfiguration.memoryByteCountMin...Int.max),
                placeholder: "BYTES", standard: "a quarter of machine or container memory",
                text:
                    "The memory budget for writes and for the refreshes of materialized views. It also determines the memory for clients' requests.",
                details:
                    "At least \(DatabaseConfiguration.memoryByteCountMin). Writes are throttled (backpressure) when unflushed rows reach an eighth to a quarter of the budget, or a quarter of `max_replay_bytes` (within 128 to 512 MiB) if that is less. See [memory](../operations/deployment.md#memory)",
                canChange: true)
        case .transactionByteCountMax:
            Declaration(
                kind: .number(1 << 20...Int.max), placeholder: "BYTES",
                standard: "\(DatabaseConfiguration().transactionByteCountMax)",
                text:
                    "The maximum size of the rows that one SQL statement or transaction writes through this node.",
                details: "At least \(1 << 20). See [large changes](../usage/large-changes.md)",
                canChange: true)
        case .shardRefreshByteCountMin:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES",
                standard: "\(DatabaseConfiguration().shardRefreshByteCountMin)",
                text:
                    "The size of the pending changes from which the holders of shards refresh a materialized view. One node computes smaller refreshes.",
                details: "See [views in a cluster](../usage/view-scaling.md)",
                canChange: true)
        case .replayByteCountMax:
            Declaration(
                kind: .number(1 << 20...Int.max), placeholder: "BYTES",
                standard: "\(NodeConfiguration.replayByteCountMaxDefault)",
                text: "The maximum size of the log entries that a restart applies again.",
                details:
                    "At least 1048576. A lower value shortens crash recovery, but takes more snapshots and throttles bursts of writes earlier. See [the limit and its exceptions](../internals/storage.md#the-replay-limit)",
                canChange: true)
        case .changesByteCountMax:
            Declaration(
                kind: .number(1 << 20...Int.max), placeholder: "BYTES",
                standard: "\(DatabaseConfiguration().changesByteCountMax)",
                text: "The memory budget for recent changes that subscribers can resume from.",
                details:
                    "At least \(1 << 20). Up to four times this amount is used while connected subscribers lag. See [change retention](../usage/changes.md#retention)",
                canChange: true)
        case .stalledReadTimeout:
            Declaration(
                kind: .number(0...Int(Int32.max)), placeholder: "MS",
                standard: "\(NodeConfiguration.stalledReadTimeoutDefault.wholeMilliseconds)",
                text:
                    "The time after which a read is cancelled if its client has stopped reading; 0 disables the timeout.",
                details:
                    "It applies only while reads have kept obsolete table files on the disk for as long",
                canChange: true)
        case .archiveLogByteCountMax:
            Declaration(
                kind: .number(1 << 20...Int.max), placeholder: "BYTES",
                standard: "\(NodeConfiguration.archiveLogByteCountMaxDefault)",
                text:
                    "The maximum size of the log that a node retains for a running marble archive.",
                details:
                    "At least \(1 << 20). If the archiver falls further behind, older entries are discarded and the archive has a gap",
                canChange: true)
        case .logLevel:
            Declaration(
                placeholder: "LEVEL", standard: "info",
                text: "The log level: trace, debug, info, notice, warning, error or critical.",
                canChange: true)
        case .logLevels:
            Declaration(
                kind: .list, placeholder: "COMPONENT=LEVEL,…",
                text:
                    "Log levels per component, such as raft=debug. The components are node, flight.server, flight.client, raft, log, calls and audit.",
                canChange: true)
        case .zone:
            Declaration(
                placeholder: "NAME",
                text:
                    "The node's location and failure domain, such as a region, an availability zone or a rack.",
                details:
                    "Up to 255 bytes, without spaces. A shard's replicas are placed in different zones, and a node fetches data from its own zone first"
            )
        case .leaderZone:
            Declaration(
                placeholder: "NAME",
                text: "The {zone} whose nodes are preferred as leaders.",
                details:
                    "Set the same value on all nodes. See [Running across regions](../operations/regions.md)"
            )
        case .peerAddresses:
            Declaration(
                kind: .list, placeholder: "HOST:PORT,HOST:PORT,…",
                text:
                    "Further addresses at which other nodes reach this node, besides its {endpoint}.",
                details:
                    "At most \(PeerNetworkSettings.addressCountMax). See [Multiple network paths](../operations/multipath.md)"
            )
        case .peerCompression:
            Declaration(
                placeholder: "MODE", standard: "auto",
                text:
                    "The compression of data that this node sends to other nodes: auto, off or always.",
                details: "`auto` compresses on links that are slower than the codec")
        case .rdma:
            Declaration(
                placeholder: "MODE", standard: "off",
                text: "Whether connections between nodes use RDMA: off, auto or required.",
                details: "`auto` falls back to TCP. See [RDMA](../operations/rdma.md)")
        case .shardReplicaCount:
            Declaration(
                kind: .number(1...7), placeholder: "COUNT",
                standard: "\(NodeConfiguration.shardReplicaCountDefault)",
                text: "The number of replicas of each shard of the partitioned tables.",
                details:
                    "From 1 to 7. Set the same value on all nodes; the cluster uses the highest value among its live nodes",
                canChange: true)
        case .repairDelay:
            Declaration(
                kind: .number(1...Int(Int32.max)), placeholder: "MS",
                standard: "\(NodeConfiguration.repairDelayDefault.wholeMilliseconds)",
                text:
                    "How long a node may be unreachable, stalled or out of disk space before its shard replicas are rebuilt on other nodes.",
                details: "Set the same value on all nodes; the cluster uses the leader's value",
                canChange: true)
        case .moveBytesPerSecond:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES",
                standard: "\(NodeConfiguration.moveBytesPerSecondDefault)",
                text:
                    "The rate limit for shard data that this node copies from other nodes; 0 disables the limit.",
                canChange: true)
        case .scrubBytesPerSecond:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES",
                standard: "\(NodeConfiguration.scrubBytesPerSecondDefault)",
                text:
                    "The rate at which this node reads its files to find damage; 0 turns scrubbing off.",
                canChange: true)
        case .scrubInterval:
            Declaration(
                kind: .number(1...Int(Int32.max)), placeholder: "MS",
                standard: "\(NodeConfiguration.scrubIntervalDefault.wholeMilliseconds)",
                text: "The pause between two scrubbing passes.", canChange: true)
        case .sqlLibraryPath:
            Declaration(
                placeholder: "FILE", standard: "next to `marble`, then the system library path",
                text: "The DuckDB shared library, required for SQL.",
                details: "See [SQL setup](../usage/sql.md#installing-duckdb)")
        case .sqlMemoryByteCountMax:
            Declaration(
                kind: .number(128 << 20...Int.max), placeholder: "BYTES",
                standard: "a quarter of machine or container memory",
                text: "The memory limit shared by all SQL statements.",
                details:
                    "At least \(128 << 20). A quarter is reserved for statements on tables of up to 500,000 rows, and the rest for larger tables. Refreshes of materialized views have [up to the same amount again](../operations/deployment.md#memory)",
                canChange: true)
        case .sqlSpillByteCountMax:
            Declaration(
                kind: .number(0...Int.max), placeholder: "BYTES",
                standard: "four times `sql_memory_bytes`",
                text: "The disk space that large joins and sorts may spill to.",
                details:
                    "Spill files are stored in `data_dir` while the statement runs. The limit applies to each SQL process",
                canChange: true)
        case .connectorHosts:
            Declaration(
                kind: .list, placeholder: "HOST,HOST:PORT,…",
                text: "The servers to which the sources and sinks on this node may connect.",
                details:
                    "An entry can also be `*.DOMAIN` or `*`. Without an entry, the node runs no [source or sink](../usage/connectors.md)"
            )
        case .secretsDirectory:
            Declaration(
                placeholder: "PATH",
                text: "The directory with one file for each secret of a source or sink.",
                details:
                    "Every cluster-wide administrator can have its files sent to the `connector_hosts`, so keep nothing else there"
            )
        case .connectorMemoryByteCountMax:
            Declaration(
                kind: .number((64 << 20)...Int.max), placeholder: "BYTES", standard: "\(1 << 30)",
                text: "The memory limit of each source or sink on this node.",
                details:
                    "It is in addition to the node's own memory. A source or sink that exceeds it fails"
            )
        case .sqlStatementCountMax:
            Declaration(
                kind: .number(1...1024), placeholder: "COUNT",
                standard: "\(NodeSQL().statementCountMax)",
                text:
                    "The maximum number of concurrent SQL statements, each with one thread; further statements are queued.",
                details:
                    "One user or host gets seven eighths. Refreshes and catalog queries have [their own slots](../internals/sql-processes.md#slots)",
                canChange: true)
        case .sqlStatementTimeout:
            Declaration(
                kind: .number(0...Int(Int32.max)), placeholder: "MS", standard: "0",
                text: "The time after which a SQL statement is cancelled; 0 disables the timeout.",
                details: "It includes the time that the client takes to read the result",
                canChange: true)
        case .enableSSL:
            Declaration(
                kind: .boolean, standard: "false",
                text: "Use TLS for connections with clients and other nodes.",
                details: "Plaintext connections are rejected")
        case .tlsCertificatePath:
            Declaration(
                placeholder: "FILE", standard: "required with `enable_ssl`",
                text: "This node's certificate chain (PEM).",
                details:
                    "It must cover [every name of the node](../operations/security.md#set-up-tls-and-tokens)"
            )
        case .tlsKeyPath:
            Declaration(
                placeholder: "FILE", standard: "required with `enable_ssl`",
                text: "The certificate's private key (PEM).")
        case .tlsRootCertificatesPath:
            Declaration(
                placeholder: "FILE", standard: "the system trust store",
                text: "The CA certificates used to verify nodes and clients (PEM).")
        case .tlsClientAuthentication:
            Declaration(
                placeholder: "WHAT", standard: "none",
                text: "Client certificate authentication (mutual TLS): none, optional or required.")
        case .accessListPath:
            Declaration(
                placeholder: "FILE",
                text: "The access list file. If set, every call requires credentials.",
                details: "See [the file format](../formats/access-list.md)")
        case .jwtKeysPath:
            Declaration(
                placeholder: "FILE",
                text:
                    "The keys that verify JSON Web Tokens (JWTs). If set, every call requires credentials.",
                details: "A PEM public key or a JSON Web Key Set (JWKS)")
        case .jwtIssuer:
            Declaration(
                placeholder: "TEXT", standard: "any", text: "The required iss claim of a JWT.")
        case .jwtAudience:
            Declaration(
                placeholder: "TEXT", standard: "the cluster name",
                text: "The value that the aud claim of a JWT must contain.",
                details: "If unset, tokens without `aud` are also accepted")
        case .sessionKeyPath:
            Declaration(
                placeholder: "FILE", standard: "a separate key per node",
                text:
                    "A secret shared by all nodes, which makes a password login valid on every node.",
                details: "At least 32 bytes")
        case .peerTokenPath:
            Declaration(
                placeholder: "FILE",
                text: "A file with the token that this node presents to other nodes.")
        }
    }
}
