import ArgumentParser
import Foundation
import MarbleCluster
import MarbleFlight
import MarbleJSON
import MarbleServer

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract:
            "Diagnoses problems with a cluster or a node's machine and suggests fixes.",
        discussion: """
            Without --config, queries all nodes of a running cluster. With --config, also checks \
            this machine for the configured node, which need not be running: name resolution, \
            ports, firewalls, disk and certificate; --endpoint then defaults to that node. Exits with code 2 if it finds a problem; \
            warnings do not affect the exit code.
            """)

    @OptionGroup var cluster: ClusterAddress

    @Option(help: "The node's configuration file; environment variables apply as for marble serve.")
    var config: String?

    @Flag(help: "Print JSON instead of text.")
    var json = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    private static let unhealthy = ExitCode(2)

    func run() async throws {
        let findings = try await findings()
        try StandardOutput.line(json ? Self.json(findings) : Self.text(findings))
        guard findings.allSatisfy({ $0.severity != .problem }) else { throw Self.unhealthy }
    }

    private func findings() async throws -> [Finding] {
        guard let config else {
            let client = try access.configuration()
            let overview = try await ClusterOverview.fetch(
                from: cluster.available(client), client)
            return await ClusterExamination.fetch(overview, client).findings(with: client)
                + TableExamination.findings(of: overview, client)
        }
        let node: NodeConfiguration
        do {
            node = try await NodeConfiguration.load(
                flags: NodeSettings(), environment: ProcessInfo.processInfo.environment,
                file: config)
        } catch {
            return [.problem("settings", error.message, nil)]
        }
        let client = try access.configuration(asNode: node)
        let machine = await MachineExamination(configuration: node, client: client).examine()
        var (findings, overview) = (machine.findings, machine.overview)
        if cluster.isSpecified {
            overview = try await ClusterOverview.fetch(from: cluster.available(client), client)
        }
        if let overview {
            var cluster = await ClusterExamination.fetch(overview, client)
            cluster.examinedNodeID =
                machine.nodeID
                ?? overview.nodes.first { $0.member.endpoint == node.endpoint.description }?
                .member.nodeID
            findings += await cluster.findings(with: client)
            findings += await TableExamination.findings(of: overview, client)
        } else if !machine.isStarting {
            let hasRun = FileManager.default.fileExists(atPath: "\(node.dataDirectory)/log")
            findings.append(
                hasRun
                    ? .problem(
                        "cluster", "no node answers",
                        "start the nodes; their logs show why they exited")
                    : .warning("cluster", "no node answers yet", "start the nodes"))
        }
        return findings
    }

    private static func text(_ findings: [Finding]) -> String {
        let width = findings.map(\.subject.count).max() ?? 0
        return findings.flatMap { finding in
            let mark =
                switch finding.severity {
                case .good: "ok     "
                case .warning: "warning"
                case .problem: "PROBLEM"
                }
            let subject = finding.subject.padding(toLength: width, withPad: " ", startingAt: 0)
            let indent = String(repeating: " ", count: width + 11)
            return ["\(mark)  \(subject)  \(finding.text)"]
                + (finding.remedy.map { ["\(indent)-> \($0)"] } ?? [])
        }.joined(separator: "\n")
    }

    private static func json(_ findings: [Finding]) -> String {
        JSONWriter.line { writer in
            writer.member("healthy", findings.allSatisfy { $0.severity != .problem })
            writer.member("findings", objects: findings) { writer, finding in
                writer.member("severity", finding.severity.rawValue)
                writer.member("subject", finding.subject)
                writer.member("text", finding.text)
                if let remedy = finding.remedy { writer.member("remedy", remedy) }
                if let automatic = finding.automatic { writer.member("automatic", automatic) }
            }
        }
    }
}

extension ClientAccess {
    /// As the node with these settings calls others, where no flags say otherwise.
    fileprivate func configuration(
        asNode node: NodeConfiguration
    ) throws(ServerError) -> FlightClientConfiguration {
        var configuration = try configuration()
        if configuration.tls == nil, let tls = node.security.tls {
            configuration.tls = FlightClientTLS(
                trustRoots: tls.rootCertificatesPath.map { .pem(.file($0)) } ?? .system,
                identity: FlightTLSIdentity(
                    certificateChain: .file(tls.certificatePath), privateKey: .file(tls.keyPath)))
        }
        if configuration.authorization == nil, let path = node.security.peerTokenPath,
            let token = try? PresentedToken.read(path)
        {
            configuration.authorization = { "Bearer \(token)" }
        }
        return configuration
    }
}
