/// Checks what a Kafka source or sink needs of its machine.
package enum KafkaLibraries {
    /// Throws if a library is missing, or the properties are malformed.
    package static func check(hasRegistry: Bool, isSource: Bool, propertiesPath: String?) throws {
        for library in [NativeLibrary.kafka]
            + (hasRegistry ? [.curl] + (isSource ? [.avro] : []) : [])
        { try library.require() }
        _ = try KafkaProperties(path: propertiesPath)
    }
}
