import MarbleArrow

/// The texts or binary of an `in` list, to be found fast.
struct ByteTable: Sendable {
    /// Ascending, each once.
    let items: [[UInt8]]
    /// The items one after the other.
    private let bytes: [UInt8]
    private let places: [Place]
    /// An open hash table with a power of two of slots: an item's position plus one; zero if free.
    private let slots: [UInt32]
    private let seed: UInt64

    fileprivate struct Place: Sendable {
        let prefix: UInt64
        let start: Int
        let count: Int
    }

    init(sorted texts: [[UInt8]]) {
        let seed = HashMix.makeSeed()
        let items = texts.removingRepeated(by: ==)
        var bytes: [UInt8] = []
        var places: [Place] = []
        var capacity = 16
        while capacity < items.count * 2 { capacity *= 2 }
        var slots = [UInt32](repeating: 0, count: capacity)
        for (position, item) in items.enumerated() {
            let (prefix, hash) = item.withUnsafeBytes { item in
                let prefix = ShortBytes.prefix(item)
                return (prefix, ShortBytes.hash(item, prefix: prefix, seed: seed))
            }
            var slot = Int(truncatingIfNeeded: hash) & (capacity - 1)
            while slots[slot] != 0 { slot = (slot + 1) & (capacity - 1) }
            slots[slot] = UInt32(position + 1)
            places.append(Place(prefix: prefix, start: bytes.count, count: item.count))
            bytes += item
        }
        self.items = items
        self.seed = seed
        self.bytes = bytes
        self.places = places
        self.slots = slots
    }

    /// Lends the table's memory, so that loops over rows don't count references.
    func withLookup<Result>(_ body: (Lookup) -> Result) -> Result {
        bytes.withUnsafeBytes { bytes in
            places.withUnsafeBufferPointer { places in
                slots.withUnsafeBufferPointer { slots in
                    body(Lookup(bytes: bytes, places: places, slots: slots, seed: seed))
                }
            }
        }
    }

    struct Lookup {
        fileprivate let bytes: UnsafeRawBufferPointer
        fileprivate let places: UnsafeBufferPointer<Place>
        fileprivate let slots: UnsafeBufferPointer<UInt32>
        fileprivate let seed: UInt64

        @inline(__always)
        func contains(_ value: UnsafeRawBufferPointer, prefix: UInt64) -> Bool {
            var slot = Int(truncatingIfNeeded: ShortBytes.hash(value, prefix: prefix, seed: seed))
            while true {
                slot &= slots.count &- 1
                let position = slots[slot]
                if position == 0 { return false }
                let place = places[Int(position) &- 1]
                if place.prefix == prefix && place.count == value.count {
                    let item = UnsafeRawBufferPointer(
                        start: bytes.baseAddress.map { $0 + place.start }, count: place.count)
                    if value.count <= 8 || ByteOrder.areSame(value, item) { return true }
                }
                slot &+= 1
            }
        }
    }
}
