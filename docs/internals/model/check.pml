/*
 * Assertions with names, shared by the models. With -DONLY=NAME, a search checks only that
 * property. `spin -t` prints the name of the violated property at the end of a counterexample.
 */

#ifdef ONLY
#define isChecked(property) (property == ONLY)
#else
#define isChecked(property) true
#endif

#define check(property, condition) \
    if \
    :: isChecked(property) && !(condition) -> printf("violated: %e\n", property); assert(false) \
    :: else \
    fi
