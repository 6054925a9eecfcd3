internal import CMarbleKafka
internal import Foundation
internal import MarbleConnector

/// A library that is loaded at first use.
struct NativeLibrary: Sendable {
    static let kafka: NativeLibrary = NativeLibrary("librdkafka", versions: [1], marble_kafka_load)
    static let avro: NativeLibrary = NativeLibrary("libavro", versions: [23, 24], marble_avro_load)
    static let curl: NativeLibrary = NativeLibrary("libcurl", versions: [4], marble_curl_load)

    private var failure: ConnectorError?

    private init(
        _ name: String, versions: [Int], _ load: (UnsafePointer<CChar>?) -> UnsafePointer<CChar>?
    ) {
        let variable: String = "MARBLE_\(name.uppercased())_PATH"
        let defaults: [String] = versions.map { "\(name).so.\($0)" } + ["\(name).dylib"]
        var reasons: [String] = []
        for path in ProcessInfo.processInfo.environment[variable].map({ [$0] }) ?? defaults {
            guard let reason = path.withCString({ load($0) }) else { return }
            reasons.append(String(cString: reason))
        }
        failure = ConnectorError(
            "\(name) can't be loaded: \(reasons[0]); install the Debian package \(name)\(versions[0]), or set \(variable)"
        )
    }

    func require() throws { if let failure { throw failure } }
}

/// Runs a blocking call outside Swift's cooperative threads.
func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws -> Value
{
    try Task.checkCancellation()
    return try await withCheckedThrowingContinuation { continuation in
        DispatchQueue.global().async { continuation.resume(with: Result(catching: body)) }
    }
}

extension String {
    init(native text: UnsafePointer<CChar>?) { self = text.map { String(cString: $0) } ?? "" }
}
