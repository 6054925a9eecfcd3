internal import Logging
internal import MarbleFlight
internal import NIOCore

#if Security
    internal import MarbleAuth

    /// Applies a node's security settings: what its server asks of callers, and what it presents to the other
    /// nodes.
    final class NodeCredentials: Sendable {
        private let security: NodeSecurity
        private let authenticator: MarbleAuthenticator?

        /// Reads the files. Blocking.
        /// - Parameters:
        ///   - clusterID: the audience of web tokens for this cluster, if they name one and the settings name
        ///     none.
        ///   - nodeCount: how many nodes the cluster has; the access list must know them.
        /// - Throws: a configuration error that names the file.
        init(
            _ security: NodeSecurity, clusterID: String, nodeCount: Int, logger: Logger
        ) throws(ServerError) {
            self.security = security
            do {
                authenticator =
                    security.needsCredentials
                    ? try MarbleAuthenticator(
                        configuration: security.authConfiguration(clusterID, nodeCount: nodeCount),
                        logger: logger) : nil
            } catch {
                throw ServerError(.configuration, error.message, cause: error)
            }
            if security.needsCredentials, security.tls == nil {
                logger.warning(
                    "credentials are sent in plaintext, so anyone on the network can read them; set enable_ssl"
                )
            }
        }

        /// Watches the files for changes from now on.
        func start(on eventLoop: any EventLoop) {
            authenticator?.start(on: eventLoop)
        }

        func stop() {
            authenticator?.stop()
        }

        /// Nil if the node has no access list.
        var accessList: AccessListSummary? {
            guard let summary = authenticator?.accessListSummary else { return nil }
            return AccessListSummary(digest: summary.digest, entryCount: summary.entryCount)
        }

        /// Sets what the node's server asks of callers.
        func apply(to server: inout FlightServerConfiguration) {
            server.authenticator = authenticator
            guard let tls = security.tls else { return }
            let roots = tls.roots
            server.tls = FlightServerTLS(
                identity: tls.identity,
                clientCertificates: {
                    switch tls.clientAuthentication {
                    case .none: .none
                    case .optional: .optional(roots)
                    case .required: .required(roots)
                    }
                }())
        }

        /// The client configuration for calls to other nodes: TLS and credentials.
        var peerConfiguration: FlightClientConfiguration {
            var configuration = FlightClientConfiguration(host: "", port: 0)
            if let tls = security.tls {
                configuration.tls = FlightClientTLS(trustRoots: tls.roots, identity: tls.identity)
            }
            if let authenticator, security.peerTokenPath != nil {
                configuration.authorization = { authenticator.peerToken.map { "Bearer \($0)" } }
            }
            return configuration
        }
    }

    extension NodeSecurity {
        fileprivate func authConfiguration(_ clusterID: String, nodeCount: Int) -> AuthConfiguration
        {
            let isKnownByCertificate = tls.map { $0.clientAuthentication != .none } ?? false
            return AuthConfiguration(
                accessListPath: accessListPath,
                peer: AuthConfiguration.Peer(
                    tokenPath: peerTokenPath,
                    certificatePath: isKnownByCertificate ? tls?.certificatePath : nil,
                    mustBeKnown: nodeCount > 1),
                jwt: jwtKeysPath.map {
                    AuthConfiguration.JWT(
                        keysPath: $0, issuer: jwtIssuer, audience: jwtAudience, recipient: clusterID
                    )
                }, sessionKeyPath: sessionKeyPath)
        }
    }

    extension NodeSecurity.TLS {
        fileprivate var identity: FlightTLSIdentity {
            FlightTLSIdentity(certificateChain: .file(certificatePath), privateKey: .file(keyPath))
        }

        fileprivate var roots: FlightTrustRoots {
            rootCertificatesPath.map { .pem(.file($0)) } ?? .system
        }
    }
#else
    /// A build with the trait `Plaintext` has no credentials, and refuses the settings for them.
    final class NodeCredentials: Sendable {
        let peerConfiguration = FlightClientConfiguration(host: "", port: 0)
        let accessList: AccessListSummary? = nil

        init(_ security: NodeSecurity, clusterID: String, nodeCount: Int, logger: Logger)
            throws(ServerError)
        {
            // The settings are mutable, so the configuration's initializer may not have seen them.
            try security.validate(nodeCount: nodeCount)
        }

        func start(on eventLoop: any EventLoop) {}

        func stop() {}

        func apply(to server: inout FlightServerConfiguration) {}
    }
#endif
