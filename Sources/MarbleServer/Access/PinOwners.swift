internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Keeps callers with grants from releasing snapshots that others have pinned.
///
/// The node that such a caller has called adds its name to the action, and the leader remembers it. The next leader doesn't know
/// the owners, so their pins then expire instead.
final class PinOwners: Sendable {
    static let key: String = "owner"

    private let database: Database
    private let owners = NIOLockedValueBox<[UInt64: String]>([:])

    init(_ database: Database) { self.database = database }

    /// The action as the leader gets it: `pin` and `unpin` of a caller with grants have its name.
    func attributing(
        _ action: FlightAction, _ kind: ServerAction, to access: TableAccess
    ) throws -> FlightAction {
        guard kind == .pin || kind == .unpin, let name = access.restrictedName else {
            return action
        }
        guard database.membersHave(.sqlObjects) else {
            if kind == .pin { return action }
            throw FlightError(
                .failedPrecondition,
                "a caller that is limited to some schemas and tables can release a pin only once all nodes run this version; upgrade the others, or let the pin expire",
                reason: .upgradeRequired)
        }
        let subject: String = "the body of \(kind.rawValue)"
        _ = try JSONObjectReader(text: action.body, subject: subject)
        let body: JSONValue = (try? JSONValue(parsing: action.body, subject: subject)) ?? .null
        return FlightAction(type: action.type, body: body.object(setting: Self.key, to: name))
    }

    func add(_ index: UInt64, of owner: String) {
        let pinned = Set(database.pins.descriptions.map(\.index))
        owners.withLockedValue { owners in
            // A later pin may have been added since `pinned` was read.
            owners = owners.filter { pinned.contains($0.key) || $0.key > index }
            owners[index] = owner
        }
    }

    /// Throws unless the pin is the owner's, or has ended.
    func check(_ index: UInt64, belongsTo owner: String) throws(FlightError) {
        guard owners.withLockedValue({ $0[index] }) != owner,
            database.pins.descriptions.contains(where: { $0.index == index })
        else { return }
        throw FlightError(
            .permissionDenied,
            "the snapshot at index \(index) was pinned by another caller, or before the leader changed, and \(owner) may release only its own pins: use other credentials, or let the pin expire"
        )
    }
}
