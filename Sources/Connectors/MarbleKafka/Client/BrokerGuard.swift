internal import Foundation
internal import MarbleConnector

/// Keeps a declared connector from connecting to the brokers that its node doesn't permit. A broker can advertise any other.
enum BrokerGuard {
    /// For librdkafka's `connect_cb`. Its fourth argument is the broker's `host:port`, and it returns an `errno`.
    static var callback: UnsafeMutableRawPointer {
        let function:
            @convention(c) (
                Int32, UnsafePointer<sockaddr>?, Int32, UnsafePointer<CChar>?,
                UnsafeMutableRawPointer?
            ) -> Int32 = {
                socket, address, length, name, _ in
                guard BrokerGuard.permits(String(native: name)) else { return EACCES }
                return connect(socket, address, socklen_t(length)) == 0 || errno == EINPROGRESS
                    ? 0 : errno
            }
        return unsafeBitCast(function, to: UnsafeMutableRawPointer.self)
    }

    private static func permits(_ broker: String) -> Bool {
        guard let confinement = Confinement.current else { return true }
        do {
            guard let address = ServerAddress(broker: broker) else {
                throw ConnectorError("its address is malformed")
            }
            try confinement.hosts.check(address)
            return true
        } catch {
            confinement.refuse(ConnectorError("Kafka advertises a further broker, but \(error)"))
            return false
        }
    }
}
