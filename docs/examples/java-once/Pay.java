import com.google.gson.JsonElement;
import com.google.gson.JsonPrimitive;

/** The file stands in for a payment provider that charges on every request. It has a line for each charge. */
final Path charges = Path.of("charges.txt");

/** Pays for an order. With --crash, the process dies right after the charge. With --at-most-once, it does without the lookup. */
void main(String[] args) throws Exception {
    String order = args[0];
    var flags = List.of(args);
    // The file shows a charge at once. A real provider needs a search lag, and so a lease, of many minutes.
    var searchLag = Duration.ofSeconds(1);
    var once = new Once(Duration.ofSeconds(10));
    Once.Work work = _ -> charge(order, flags.contains("--crash"));
    if (flags.contains("--at-most-once")) {
        IO.println(once.atMostOnce("charge-order", order, work));
    } else {
        IO.println(once.reconcile("charge-order", order, searchLag, () -> lookUp(order), work));
    }
}

JsonElement charge(String order, boolean crash) throws IOException {
    IO.println("charging " + order);
    Files.write(charges, List.of(order), StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    if (crash) {
        Runtime.getRuntime().halt(1);
    }
    return paymentId(order);
}

Optional<JsonElement> lookUp(String order) throws IOException {
    IO.println("looking up " + order);
    boolean isCharged = Files.exists(charges) && Files.readAllLines(charges).contains(order);
    return isCharged ? Optional.of(paymentId(order)) : Optional.empty();
}

JsonElement paymentId(String order) {
    return new JsonPrimitive("payment-" + order);
}
