/// Time since the start of a run, or a span of it. No clock of this machine is ever asked.
package typealias VirtualNanoseconds = UInt64

extension VirtualNanoseconds {
    /// Limited to a day, which no run reaches.
    init(_ duration: Duration) {
        self.init(Swift.min(Swift.max(duration, .zero), .seconds(86_400)) / .nanoseconds(1))
    }

    static func microseconds(_ count: UInt64) -> VirtualNanoseconds { count * 1_000 }
    static func milliseconds(_ count: UInt64) -> VirtualNanoseconds { count * 1_000_000 }
    static func seconds(_ count: UInt64) -> VirtualNanoseconds { count * 1_000_000_000 }
}
