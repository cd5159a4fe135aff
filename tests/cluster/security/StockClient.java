import java.io.FileInputStream;
import java.net.URI;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import javax.net.ssl.HttpsURLConnection;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Fetches a URL with only the JDK, and trusts a PEM file in the usual way: StockClient FILE URL. */
class StockClient {
    public static void main(String[] arguments) throws Exception {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var file = new FileInputStream(arguments[0])) {
            for (Certificate ca : CertificateFactory.getInstance("X.509").generateCertificates(file))
                store.setCertificateEntry("ca-" + store.size(), ca);
        }
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        var tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        var connection = (HttpsURLConnection) URI.create(arguments[1]).toURL().openConnection();
        connection.setSSLSocketFactory(tls.getSocketFactory());
        System.out.println(connection.getResponseCode());
    }
}
