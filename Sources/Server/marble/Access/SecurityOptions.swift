import ArgumentParser
import MarbleServer

/// The options of `marble serve` about TLS and who may call.
struct SecurityOptions: ParsableArguments {
    @Flag(.enableSSL) var enableSSL: Bool?
    @Option(.tlsCertificatePath) var tlsCertificatePath: String?
    @Option(.tlsKeyPath) var tlsKeyPath: String?
    @Option(.tlsRootCertificatesPath) var tlsRootCertificatesPath: String?
    @Option(.tlsClientAuthentication) var tlsClientAuthentication: String?
    @Option(.accessListPath) var accessListPath: String?
    @Option(.jwtKeysPath) var jwtKeysPath: String?
    @Option(.jwtIssuer) var jwtIssuer: String?
    @Option(.jwtAudience) var jwtAudience: String?
    @Option(.sessionKeyPath) var sessionKeyPath: String?
    @Option(.peerTokenPath) var peerTokenPath: String?

    func apply(to settings: inout NodeSettings) {
        settings.enableSSL = enableSSL
        settings.tlsCertificatePath = tlsCertificatePath
        settings.tlsKeyPath = tlsKeyPath
        settings.tlsRootCertificatesPath = tlsRootCertificatesPath
        settings.tlsClientAuthentication = tlsClientAuthentication
        settings.accessListPath = accessListPath
        settings.jwtKeysPath = jwtKeysPath
        settings.jwtIssuer = jwtIssuer
        settings.jwtAudience = jwtAudience
        settings.sessionKeyPath = sessionKeyPath
        settings.peerTokenPath = peerTokenPath
    }
}
