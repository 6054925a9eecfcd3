#include "marble_rdma.h"
