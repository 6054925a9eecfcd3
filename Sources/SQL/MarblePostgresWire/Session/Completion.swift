internal import MarbleSQLSyntax
internal import NIOCore

/// How the execution of a portal has ended.
enum Completion {
    case empty, suspended
    case complete(CommandTag, rowCount: Int64 = 0)

    func write(to output: inout ByteBuffer) {
        switch self {
        case .empty: output.writeMessage("I")
        case .suspended: output.writeMessage("s")
        case .complete(let tag, let rowCount):
            output.writeMessage("C") {
                $0.writeTerminated(tag.isCounted ? "\(tag.words) \(rowCount)" : tag.words)
            }
        }
    }
}
