# frozen_string_literal: true

require 'openssl'

Puppet::Type.newtype(:antiphon_key_check) do
  @doc = <<~DOC
    @summary Fails if a gateway would get a key that may sign certificates at Puppet's CA, unless it already has one.

    It reads the files on the machine, because the certificate need not be the agent's.

    @api private
  DOC

  newparam(:certificate, namevar: true) do
    desc 'The file of the certificate that the gateway is about to get.'
  end

  newparam(:installed) do
    desc 'The file of the certificate that the gateway uses now.'
  end

  newproperty(:outcome) do
    desc 'Always `passed`, because the resource fails otherwise.'
    defaultto 'passed'

    def retrieve
      return 'passed' if !may_sign?(resource[:certificate]) || may_sign?(resource[:installed])

      raise Puppet::Error, "#{resource[:certificate]} contains pp_cli_auth, so the gateway could use its key to have any " \
                           "certificate signed by Puppet's CA: use the class antiphon, which requests another one, " \
                           'or set antiphon::gateway::certificates to other files for this host name'
    end

    def may_sign?(file)
      extensions = OpenSSL::X509::Certificate.new(File.binread(file)).extensions
      # Puppet registers the name for this OID only in some of its commands.
      extensions.any? { |it| ['1.3.6.1.4.1.34380.1.3.39', 'pp_cli_auth'].include?(it.oid) && it.to_der.end_with?('true') }
    rescue SystemCallError, OpenSSL::X509::CertificateError
      # The later copy and check report such a file with a better message.
      false
    end
  end
end
