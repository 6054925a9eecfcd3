internal import CMarbleArrowData

/// Places for the structs of Arrow's C data interface; what nobody has taken over is released with them.
final class CArrowSchema {
    private let pointer: UnsafeMutablePointer<MarbleCSchema>

    init() {
        pointer = .allocate(capacity: 1)
        pointer.initialize(to: MarbleCSchema())
    }

    var address: UnsafeMutableRawPointer { UnsafeMutableRawPointer(pointer) }

    deinit {
        if let release = pointer.pointee.release { release(pointer) }
        pointer.deallocate()
    }
}

final class CArrowArray {
    private let pointer: UnsafeMutablePointer<MarbleCArray>

    init() {
        pointer = .allocate(capacity: 1)
        pointer.initialize(to: MarbleCArray())
    }

    var address: UnsafeMutableRawPointer { UnsafeMutableRawPointer(pointer) }

    deinit {
        if let release = pointer.pointee.release { release(pointer) }
        pointer.deallocate()
    }
}
