// Runs the shim on simulated libraries, for events that Soft-RoCE does not produce on demand.
#include <assert.h>
#include <stdio.h>

#include "../../Sources/Transport/CMarbleRDMA/marble_rdma.c"

/// One device. librdmacm may close its context as soon as it has no ID.
static struct abi_ibv_context context;
static int id_count, domain_count, channel_count;
/// A pipe that never becomes readable.
static int silent[2];
static struct abi_rdma_cm_event pending;

static struct abi_rdma_event_channel *create_event_channel(void) {
    static struct abi_rdma_event_channel channel;
    channel.fd = silent[0];
    return &channel;
}

static void destroy_event_channel(struct abi_rdma_event_channel *channel) {}

static int create_id(struct abi_rdma_event_channel *channel, struct abi_rdma_cm_id **id, void *owner, unsigned space) {
    *id = calloc(1, sizeof **id);
    id_count++;
    return 0;
}

static int resolve_addr(struct abi_rdma_cm_id *id, struct sockaddr *source, struct sockaddr *peer, int timeout_ms) {
    id->verbs = &context;
    return 0;
}

static int destroy_id(struct abi_rdma_cm_id *id) {
    free(id);
    if (--id_count == 0) assert(domain_count == 0 && channel_count == 0);
    return 0;
}

static struct abi_ibv_pd *alloc_pd(struct abi_ibv_context *device) {
    domain_count++;
    return (struct abi_ibv_pd *)&domain_count;
}

static int dealloc_pd(struct abi_ibv_pd *domain) {
    domain_count--;
    return 0;
}

static struct abi_ibv_comp_channel *create_comp_channel(struct abi_ibv_context *device) {
    static struct abi_ibv_comp_channel channel;
    channel.fd = silent[0];
    channel_count++;
    return &channel;
}

static int destroy_comp_channel(struct abi_ibv_comp_channel *channel) {
    channel_count--;
    return 0;
}

static struct abi_ibv_mr *reg_mr(struct abi_ibv_pd *domain, void *bytes, size_t byte_count, int access) {
    static struct abi_ibv_mr registration;
    assert(domain_count == 1);
    return &registration;
}

static int dereg_mr(struct abi_ibv_mr *registration) { return 0; }

static int get_cm_event(struct abi_rdma_event_channel *channel, struct abi_rdma_cm_event **event) {
    *event = &pending;
    return 0;
}

static int ack_cm_event(struct abi_rdma_cm_event *event) { return 0; }

static marble_rdma_endpoint *open_endpoint(marble_rdma_manager *manager) {
    marble_rdma_endpoint *endpoint;
    assert(marble_rdma_resolve_address(manager, NULL, 0, &endpoint) == 0);
    assert(marble_rdma_try_register(endpoint, 4096) == 0);
    return endpoint;
}

static void check_that_a_device_is_released_before_its_last_id(marble_rdma_manager *manager) {
    // The second round stands for a new device whose context has the address of a removed one.
    for (int round = 0; round < 2; round++) {
        marble_rdma_endpoint *first = open_endpoint(manager), *second = open_endpoint(manager);
        marble_rdma_destroy(first);
        assert(domain_count == 1 && channel_count == 1);
        marble_rdma_destroy(second);
    }
}

static marble_rdma_event_kind rejection(marble_rdma_endpoint *endpoint, int status) {
    pending = (struct abi_rdma_cm_event){.id = endpoint->id, .event = abi_RDMA_CM_EVENT_REJECTED, .status = status};
    marble_rdma_event event;
    assert(marble_rdma_next_event(endpoint->manager, &event) == 0);
    return event.kind;
}

static void check_that_only_a_missing_listener_is_reported_as_one(marble_rdma_manager *manager) {
    enum { no_resources = 3, invalid_service_id = 8, stale_connection = 10, consumer = 28 };
    marble_rdma_endpoint *endpoint = open_endpoint(manager);
    assert(rejection(endpoint, invalid_service_id) == marble_rdma_event_no_listener);
    assert(rejection(endpoint, -ECONNREFUSED) == marble_rdma_event_no_listener);
    assert(rejection(endpoint, no_resources) == marble_rdma_event_rejected);
    assert(rejection(endpoint, stale_connection) == marble_rdma_event_rejected);
    assert(rejection(endpoint, consumer) == marble_rdma_event_rejected);
    marble_rdma_destroy(endpoint);
}

int main(void) {
    rdma_create_event_channel = create_event_channel;
    rdma_destroy_event_channel = destroy_event_channel;
    rdma_create_id = create_id;
    rdma_resolve_addr = resolve_addr;
    rdma_destroy_id = destroy_id;
    rdma_get_cm_event = get_cm_event;
    rdma_ack_cm_event = ack_cm_event;
    ibv_alloc_pd = alloc_pd;
    ibv_dealloc_pd = dealloc_pd;
    ibv_create_comp_channel = create_comp_channel;
    ibv_destroy_comp_channel = destroy_comp_channel;
    ibv_reg_mr = reg_mr;
    ibv_dereg_mr = dereg_mr;
    assert(pipe(silent) == 0);

    marble_rdma_manager *manager;
    assert(marble_rdma_open(NULL, NULL, &manager) == 0);
    check_that_a_device_is_released_before_its_last_id(manager);
    check_that_only_a_missing_listener_is_reported_as_one(manager);
    marble_rdma_close(manager);
    puts("passed");
}
