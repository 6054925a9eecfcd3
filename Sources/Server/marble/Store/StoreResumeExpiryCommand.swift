import ArgumentParser
import MarbleJSON
import NIOCore

struct StoreResumeExpiryCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "resume-expiry",
        abstract: "Lets rows and changes expire again, after marble restore --suspend-expiry.",
        discussion: """
            Everything that is older than its table's retention or keep_changes is deleted within \
            seconds. To keep a table's rows, first lengthen or reset its retention.
            """)

    @OptionGroup var cluster: ClusterAddress

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        let configuration = try access.configuration()
        let answer: JSONValue = try await NodeStatus.act(
            "resume_expiry", ByteBuffer(), at: cluster.available(configuration), configuration)
        let wasSuspended: Bool = answer["was_suspended"]?.booleanValue == true
        try StandardOutput.line(wasSuspended ? "expiry has resumed" : "expiry was not suspended")
    }
}
